import Foundation
import MarbleEnvironment
import Testing

@testable import MarbleBackup

/// Encrypted places of backups, on disks in memory.
@Suite struct EncryptedStoreTests {
    private static let chunk = EncryptedFormat.chunkByteCount

    private static func key(_ byte: UInt8 = 1, on disk: VirtualFileSystem) throws -> BackupKey {
        let text = Data(repeating: byte, count: 32).base64EncodedString() + "\n"
        try disk.writeFileAtomically("key", Array(text.utf8))
        return try BackupKey(file: "key", fileSystem: disk)
    }

    private static func store(
        on disk: VirtualFileSystem, key: BackupKey?, isForWriting: Bool = true
    ) throws -> any FileStore {
        try EncryptedStore.opening(
            DirectoryStore("backups", fileSystem: disk), key: key, isForWriting: isForWriting)
    }

    private static func bytes(_ count: Int) -> [UInt8] {
        // A prime number of them, so that no two chunks are the same.
        var random = SplitMix64(seed: UInt64(count))
        let part = (0..<4099).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        var bytes: [UInt8] = []
        while bytes.count < count { bytes += part }
        return Array(bytes.prefix(count))
    }

    /// The only file in the folder `tables`, as it is stored.
    private static func storedPath(on disk: VirtualFileSystem) throws -> String {
        "backups/tables/" + (try #require(disk.list("backups/tables").first))
    }

    @Test(arguments: [0, 1, chunk - 1, chunk, chunk + 1, 2 * chunk, 2 * chunk + 77])
    func `files are read as they were written`(byteCount: Int) throws {
        let disk = VirtualFileSystem()
        let store = try Self.store(on: disk, key: Self.key(on: disk))
        let expected = Self.bytes(byteCount)
        let writer = try store.create("tables/a")
        for start in stride(from: 0, to: byteCount, by: 300_001) {
            try expected[start..<min(start + 300_001, byteCount)].withUnsafeBytes {
                try writer.append($0)
            }
        }
        try writer.finish()
        #expect(try store.files(in: "tables") == ["a": UInt64(byteCount)])
        #expect(try store.readAll("tables/a") == expected)
        let file = try store.open("tables/a")
        for offset in [0, byteCount / 3, byteCount - 1, byteCount, byteCount + 9] where offset >= 0
        {
            var part = [UInt8](repeating: 0, count: 1000)
            let count = try part.withUnsafeMutableBytes {
                try file.read(into: $0, at: UInt64(offset))
            }
            #expect(part.prefix(count).elementsEqual(expected.dropFirst(offset).prefix(1000)))
        }
    }

    @Test func `what lies on the disk tells neither contents nor names, and never the same twice`()
        throws
    {
        let disk = VirtualFileSystem()
        let store = try Self.store(on: disk, key: Self.key(on: disk))
        let text = Array("the same row, the same row, the same row".utf8)
        var seen: Set<[UInt8]> = []
        for _ in 0..<3 {
            try store.write(text, to: "tables/t12-r1-0-8c3a01f2.arrow")
            let stored = try disk.readAll(Self.storedPath(on: disk))
            seen.insert(stored.suffix(text.count + 16))
            #expect(stored.firstRange(of: Array("same".utf8)) == nil)
        }
        #expect(seen.count == 3)
        #expect(try !Self.storedPath(on: disk).contains("t12"))
        #expect(try store.files(in: "tables").count == 1)
        try store.remove(["tables/t12-r1-0-8c3a01f2.arrow"])
        #expect(try disk.list("backups/tables").isEmpty)
    }

    @Test func `changed, cut, exchanged and moved bytes are refused`() throws {
        let disk = VirtualFileSystem()
        let store = try Self.store(on: disk, key: Self.key(on: disk))
        try store.write(Self.bytes(3 * Self.chunk), to: "tables/a")
        let path = try Self.storedPath(on: disk)
        let stored = try disk.readAll(path)
        let step = Self.chunk + EncryptedFormat.tagByteCount
        let head = EncryptedFormat.saltByteCount
        var flipped = stored
        flipped[head + step + 5] ^= 1
        var salted = stored
        salted[3] ^= 1
        let exchanged =
            stored[..<head] + stored[(head + step)..<(head + 2 * step)]
            + stored[head..<(head + step)] + stored[(head + 2 * step)...]
        let changed: [[UInt8]] = [
            flipped, salted, Array(exchanged), Array(stored[..<(head + 2 * step)]),
            Array(stored.dropLast()), Array(stored[..<head]), [], stored + stored.suffix(step),
        ]
        for bytes in changed {
            try disk.writeFileAtomically(path, bytes)
            #expect(throws: FileSystemError.self) { try store.readAll("tables/a") }
        }
        try disk.writeFileAtomically(path, stored)
        #expect(try store.readAll("tables/a").count == 3 * Self.chunk)

        // Another file of the same key in its place.
        try store.write([1, 2, 3], to: "tables/b")
        let other = try #require(try disk.list("backups/tables").first { !path.hasSuffix($0) })
        try disk.writeFileAtomically(path, try disk.readAll("backups/tables/\(other)"))
        #expect(throws: FileSystemError.self) { try store.readAll("tables/a") }
    }

    @Test func `a key that is missing, another one, or of no use is named`() throws {
        let disk = VirtualFileSystem()
        let key = try Self.key(on: disk)
        func refusal(_ body: () throws -> Void) -> String? {
            #expect(throws: BackupError.self) { try body() }?.message
        }
        try Self.store(on: disk, key: key).write([1], to: "backups.json")
        #expect(
            refusal { _ = try Self.store(on: disk, key: nil) }?.contains("is encrypted") == true)
        let other = try Self.key(2, on: disk)
        #expect(
            refusal { _ = try Self.store(on: disk, key: other) }?.contains("another key") == true)
        #expect(
            try Self.store(on: disk, key: key, isForWriting: false).readAll("backups.json") == [1])

        let plain = VirtualFileSystem()
        try Self.store(on: plain, key: nil).write([1], to: "backups.json")
        #expect(
            refusal { _ = try Self.store(on: plain, key: key) }?.contains("is not encrypted")
                == true
        )

        #expect(
            refusal { _ = try BackupKey(file: "none", fileSystem: disk) }?.contains("/dev/urandom")
                == true)
        try disk.writeFileAtomically("short", Array("c2hvcnQ=".utf8))
        #expect(
            refusal { _ = try BackupKey(file: "short", fileSystem: disk) }?.contains(
                "short does not contain a key")
                == true)
    }
}
