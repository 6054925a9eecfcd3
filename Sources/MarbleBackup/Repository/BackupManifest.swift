package import Foundation
import MarbleEnvironment
package import MarbleRaft

/// What a backup consists of, as its `manifest.json` says (`docs/formats/backup.md`).
package struct BackupManifest: Sendable, Equatable, Codable {
    /// A file as it was written.
    package struct File: Sendable, Equatable, Codable {
        package var name: String
        package var byteCount: UInt64
        /// The CRC32C of all its bytes.
        package var checksum: UInt32

        /// Whether the name leads to nothing but its directory.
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
        /// Those in the directory `tables` that have rows of it.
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
    /// The entry that all tables are as of.
    package var index: RaftIndex
    package var term: RaftTerm
    /// When the entry was made, by the clock of the machine that made the backup.
    package var time: Date
    /// What isn't in tables' files.
    package var snapshot: File
    package var tables: [Table]

    private enum CodingKeys: String, CodingKey {
        case version
        case clusterID = "cluster_id"
        case index, term, time, snapshot, tables
    }

    package var rowCount: Int { tables.reduce(0) { $0 + $1.rowCount } }

    package var byteCount: UInt64 {
        tables.flatMap(\.files).reduce(snapshot.byteCount) { $0 + $1.byteCount }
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

    /// Throws `dataLoss` for a text that isn't as it was written, `unimplemented` for one of a later version.
    init(text: [UInt8], path: String) throws(BackupError) {
        struct Version: Codable { var version: Int }

        let damaged = BackupError(.dataLoss, "\(path) isn't as it was written")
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
            throw BackupError(
                .unimplemented, "\(path) was written by a later release; use that release's marble")
        }
        guard let manifest = try? decoder.decode(Self.self, from: json),
            ([manifest.snapshot] + manifest.tables.flatMap(\.files)).allSatisfy(\.hasPlainName)
        else { throw damaged }
        self = manifest
    }

    private static func checksum(_ bytes: [UInt8]) -> UInt32 {
        bytes.withUnsafeBytes { CRC32C.checksum($0) }
    }
}
