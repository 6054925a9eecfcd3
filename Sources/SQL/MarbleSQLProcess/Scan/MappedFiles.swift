internal import Foundation
internal import MarbleArrow
internal import MarbleStore
internal import Synchronization

/// Keeps table files mapped between scans, because mapping a page again costs about as much as decoding it.
final class MappedFiles: Sendable {
    private struct Entry {
        /// A repair replaces a file under the same name.
        let inode: UInt64
        let byteCount: Int64
        let content: TableFileContent
        var isUsed: Bool = true
    }

    private let entries: Mutex<[String: Entry]> = Mutex([:])

    /// Bounds the memory of the page tables.
    private static let countMax: Int = 256
    /// A deleted file occupies the disk while it is mapped, so a file is released after a period without a scan.
    private static let period: Duration = .seconds(2)

    func content(at path: String) throws(ArrowError) -> TableFileContent {
        var status: stat = stat()
        let exists: Bool = stat(path, &status) == 0
        let (inode, byteCount): (UInt64, Int64) = (UInt64(status.st_ino), Int64(status.st_size))
        let known: Entry? = entries.withLock { entries in
            entries[path]?.isUsed = true
            return entries[path]
        }
        if exists, let known, known.inode == inode, known.byteCount == byteCount {
            return known.content
        }
        let bytes: ArrowBuffer = try ArrowBuffer(mappingFileAt: path)
        let content: TableFileContent
        do throws(StoreError) { content = try TableFileContent(bytes, name: path) } catch {
            throw ArrowError(.malformed, "its footer or index is damaged", cause: error)
        }
        entries.withLock { entries in
            guard known != nil || entries.count < Self.countMax else { return }
            if entries.isEmpty { Task { await releaseUnused() } }
            entries[path] = Entry(inode: inode, byteCount: byteCount, content: content)
        }
        return content
    }

    /// Returns once no file is mapped.
    private func releaseUnused() async {
        var earlier: [String: Entry]
        repeat {
            earlier = [:]
            try? await Task.sleep(for: Self.period)
            // The files are unmapped outside of the lock.
            earlier = entries.withLock { entries in
                let earlier: [String: Entry] = entries
                for (path, entry) in earlier {
                    if entry.isUsed { entries[path]?.isUsed = false } else { entries[path] = nil }
                }
                return earlier
            }
        } while earlier.values.contains(where: \.isUsed)
    }
}
