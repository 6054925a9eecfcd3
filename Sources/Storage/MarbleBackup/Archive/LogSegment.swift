import Foundation
import MarbleEnvironment
import MarbleRaft

/// A file with consecutive log entries. Its name contains their range, their time and the file's checksum.
struct LogSegment: Equatable {
    let name: String
    let first: RaftIndex
    let last: RaftIndex
    /// When the last entry was known to be committed.
    let time: Date
    private let checksum: UInt32

    private static let suffix = ".arrow"

    /// `nil` if `name` is not the name of a segment.
    init?(name: String) {
        let parts = name.dropLast(Self.suffix.count).split(separator: "-")
        guard name.hasSuffix(Self.suffix), parts.count == 4, let first = RaftIndex(parts[0]),
            let last = RaftIndex(parts[1]), let milliseconds = Int64(parts[2]),
            let checksum = UInt32(parts[3], radix: 16), first <= last, last <= Int64.max
        else { return nil }
        self.name = name
        self.first = first
        self.last = last
        self.checksum = checksum
        time = Date(milliseconds: milliseconds)
    }

    /// Encodes at least one entry.
    static func file(of entries: [ArchivedEntry]) throws -> (name: String, bytes: [UInt8]) {
        guard let first = entries.first, let last = entries.last else {
            throw BackupError(.internalError, "a segment needs entries")
        }
        let bytes = try ArchivedEntry.file(of: entries)
        let checksum = bytes.withUnsafeBytes { CRC32C.checksum($0) }
        let parts = [
            "\(first.index)", "\(last.index)", "\(last.time.milliseconds)",
            String(checksum, radix: 16),
        ]
        return (parts.joined(separator: "-") + suffix, bytes)
    }

    /// Decodes the segment's file. Throws `dataLoss` if it is corrupt.
    func entries(in bytes: [UInt8], path: String) throws(BackupError) -> [ArchivedEntry] {
        guard bytes.withUnsafeBytes({ CRC32C.checksum($0) }) == checksum,
            let entries = try? ArchivedEntry.entries(ofFile: bytes),
            entries.map(\.index).elementsEqual(first...last)
        else { throw BackupError(.dataLoss, "\(path) is corrupt") }
        return entries
    }
}
