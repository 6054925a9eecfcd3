import Foundation
import MarbleEnvironment
import MarbleRaft

/// The content of `archive.json`: the latest consecutive entries that were archived. It reveals the loss of the first or last
/// segments, which the remaining ones cannot.
struct ArchivedRange: Equatable, Codable {
    let first: RaftIndex
    let last: RaftIndex
    private let checksum: UInt32

    static let fileName: String = "archive.json"
    private static let byteCountMax: Int = 1 << 20

    init(first: RaftIndex, last: RaftIndex) {
        self.first = first
        self.last = last
        checksum = Array("\(first)-\(last)".utf8).withUnsafeBytes { CRC32C.checksum($0) }
    }

    /// The range after another segment was archived. A segment that follows a gap begins a new range.
    func followed(by segment: ArchivedRange) -> ArchivedRange {
        guard segment.first <= last + 1 else { return segment }
        return ArchivedRange(first: min(first, segment.first), last: max(last, segment.last))
    }

    /// `nil` if the location has no such file.
    ///
    /// - Throws: a `BackupError` if the file is unusable, and a `FileSystemError` if the whole location is.
    static func read(from store: any FileStore) throws -> ArchivedRange? {
        let text: [UInt8]
        do throws(FileSystemError) {
            text = try store.readAll(fileName, byteCountMax: byteCountMax)
        } catch {
            switch error.code {
            case .notFound: return nil
            case .unavailable, .tooManyOpenFiles: throw error
            default: throw BackupError(.storage, error.message, cause: error)
            }
        }
        guard let range = try? JSONDecoder().decode(ArchivedRange.self, from: Data(text)),
            range == ArchivedRange(first: range.first, last: range.last),
            range.first <= range.last, range.last <= Int64.max
        else { throw BackupError(.dataLoss, "\(store.location(of: fileName)) is corrupt") }
        return range
    }

    func write(to store: any FileStore) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        try store.write([UInt8](encoder.encode(self)), to: Self.fileName)
    }
}
