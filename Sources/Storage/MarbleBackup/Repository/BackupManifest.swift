package import Foundation
import MarbleDB
import MarbleEnvironment
package import MarbleRaft

/// The content of a backup's `manifest.json` (`docs/formats/backup.md`).
package struct BackupManifest: Sendable, Equatable, Codable {
    package struct File: Sendable, Equatable, Codable {
        package var name: String
        package var byteCount: UInt64
        /// The CRC32C of all its bytes.
        package var checksum: UInt32

        /// Whether the name cannot refer to a file outside its directory.
        var hasPlainName: Bool { !name.hasPrefix(".") && !name.contains("/") && !name.isEmpty }

        private enum CodingKeys: String, CodingKey {
            case name
            case byteCount = "bytes"
            case checksum
        }
    }

    package struct Table: Sendable, Equatable, Codable {
        package var name: String
        package var rowCount: Int
        /// The table's files in the folder `tables`.
        package var files: [File]

        private enum CodingKeys: String, CodingKey {
            case name
            case rowCount = "rows"
            case files
        }
    }

    static let currentVersion = 1

    var version = currentVersion
    package var clusterID: String
    /// The log index of the snapshot.
    package var index: RaftIndex
    package var term: RaftTerm
    /// When the snapshot was pinned, by the clock of the machine that ran the backup.
    package var time: Date
    /// All state that is not in table files.
    package var snapshot: File
    package var tables: [Table]

    private enum CodingKeys: String, CodingKey {
        case version
        case clusterID = "cluster_id"
        case index, term, time, snapshot, tables
    }

    /// `tables` without the segments of change journals.
    package var namedTables: [Table] {
        tables.filter { !JournalSegmentName.isName($0.name) && !StagingTable.isName($0.name) }
    }

    package var rowCount: Int { namedTables.reduce(0) { $0 + $1.rowCount } }

    package var byteCount: UInt64 {
        tables.flatMap(\.files).reduce(snapshot.byteCount) { $0 + $1.byteCount }
    }

    /// Whether the names are safe to use as paths, and the numbers can be added without overflow.
    private var isValid: Bool {
        let files = [snapshot] + tables.flatMap(\.files)
        let limit = Double(1 << 62)
        return files.allSatisfy(\.hasPlainName) && index <= Int64.max
            && tables.allSatisfy { $0.rowCount >= 0 }
            && tables.reduce(0) { $0 + Double($1.rowCount) } < limit
            && files.reduce(0) { $0 + Double($1.byteCount) } < limit
    }
}

extension BackupManifest {
    private static let head = "{\"checksum\": "

    /// JSON whose first line has the checksum of all that follows it.
    func text() throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        encoder.dateEncodingStrategy = .iso8601
        let rest = Array(try encoder.encode(self).dropFirst())
        return Array("\(Self.head)\(Self.checksum(rest)),".utf8) + rest
    }

    /// Throws `dataLoss` if the text is corrupt, and `unimplemented` if it is of a later version.
    init(text: [UInt8], path: String) throws(BackupError) {
        struct Version: Codable { var version: Int }

        let damaged = BackupError(.dataLoss, "\(path) is corrupt")
        guard let lineEnd = text.firstIndex(of: UInt8(ascii: "\n")) else { throw damaged }
        let rest = Array(text[lineEnd...])
        guard text[..<lineEnd].elementsEqual("\(Self.head)\(Self.checksum(rest)),".utf8) else {
            throw damaged
        }
        let json = Data([UInt8(ascii: "{")] + rest)
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .iso8601
        guard let version = try? decoder.decode(Version.self, from: json).version else {
            throw damaged
        }
        guard version <= Self.currentVersion else {
            throw BackupError.laterRelease(path)
        }
        guard let manifest = try? decoder.decode(Self.self, from: json), manifest.isValid
        else { throw damaged }
        self = manifest
    }

    private static func checksum(_ bytes: [UInt8]) -> UInt32 {
        bytes.withUnsafeBytes { CRC32C.checksum($0) }
    }
}
