package import MarbleEnvironment
internal import MarbleRaft
package import NIOCore

/// The constants that writer and reader of a snapshot file share; the grammar is in
/// `docs/formats/snapshot-file.md`.
enum SnapshotFile {
    static let magic: UInt64 = 0x3150_414E_534C_424D  // "MBLSNAP1", little-endian
    static let headerByteCount = 32
    static let recordHeaderByteCount = 8
    /// Stands where a chunk's length would, in the record that ends the file.
    static let endMark: UInt32 = .max
    /// A longer chunk is written as several records.
    static let recordByteCountMax = 64 << 20
    /// Set in the length of a record whose chunk goes on in the next one.
    static let continuationBit: UInt32 = 1 << 31

    static let membersByteCountMax = 1 << 20

    /// {magic, index, term, crc of those, byte count of the members}, the members; the CRC of it all seeds the first
    /// chunk's.
    ///
    /// - Parameter members: `RaftMembers.payload`; empty for those with which the group was founded.
    static func header(
        _ name: SnapshotStore.Name, members: ByteBuffer = ByteBuffer()
    ) -> (bytes: ByteBuffer, crc: UInt32) {
        var buffer = ByteBuffer()
        buffer.writeInteger(magic, endianness: .little)
        buffer.writeInteger(name.index, endianness: .little)
        buffer.writeInteger(name.term, endianness: .little)
        let crc = extend(0, buffer)
        buffer.writeInteger(crc, endianness: .little)
        let length = UInt32(members.readableBytes)
        buffer.writeInteger(length, endianness: .little)
        buffer.writeImmutableBuffer(members)
        return (buffer, length == 0 ? crc : checksum(members, length: length, seed: crc))
    }

    /// Chained over the chunks, so that none can be missing, doubled, or out of order.
    static func checksum(_ bytes: ByteBuffer, length: UInt32, seed: UInt32) -> UInt32 {
        var prefix = ByteBuffer()
        prefix.writeInteger(length, endianness: .little)
        return extend(extend(seed, prefix), bytes)
    }

    private static func extend(_ seed: UInt32, _ bytes: ByteBuffer) -> UInt32 {
        bytes.withUnsafeReadableBytes { CRC32C.checksum($0, continuing: seed) }
    }
}

/// The bytes of a snapshot's file, made one after the other.
package struct SnapshotFileEncoder {
    /// What the file begins with.
    package let header: ByteBuffer
    private var crc: UInt32

    /// - Parameter members: `RaftMembers.payload`; empty for those with which the group was founded.
    package init(_ name: SnapshotStore.Name, members: ByteBuffer = ByteBuffer()) {
        (header, crc) = SnapshotFile.header(name, members: members)
    }

    /// The records of a chunk, however long it is.
    package mutating func encode(_ chunk: ByteBuffer) -> [ByteBuffer] {
        var parts: [ByteBuffer] = []
        var rest = chunk
        while rest.readableBytes > SnapshotFile.recordByteCountMax,
            let part = rest.readSlice(length: SnapshotFile.recordByteCountMax)
        {
            let length = UInt32(part.readableBytes) | SnapshotFile.continuationBit
            parts += [recordHead(length, part), part]
        }
        return parts + [recordHead(UInt32(rest.readableBytes), rest), rest]
    }

    /// What the file ends with.
    package mutating func end() -> ByteBuffer { recordHead(SnapshotFile.endMark, ByteBuffer()) }

    private mutating func recordHead(_ length: UInt32, _ bytes: ByteBuffer) -> ByteBuffer {
        crc = SnapshotFile.checksum(bytes, length: length, seed: crc)
        var head = ByteBuffer()
        head.writeInteger(crc, endianness: .little)
        head.writeInteger(length, endianness: .little)
        return head
    }
}

/// What a snapshot's file begins with, and all that a witness needs of it.
package struct SnapshotHead {
    package let name: SnapshotStore.Name
    /// Who belonged to the group by then; nil for those with which it was founded.
    package let members: RaftMembers?

    /// - Returns: nil while more of the file's bytes are needed.
    package init?(_ bytes: ByteBuffer, of wanted: SnapshotStore.Name) throws(RaftError) {
        let end = bytes.readerIndex + SnapshotFile.headerByteCount
        guard
            let length = bytes.getInteger(at: end - 4, endianness: .little, as: UInt32.self),
            let index = bytes.getInteger(at: end - 24, endianness: .little, as: RaftIndex.self),
            let term = bytes.getInteger(at: end - 16, endianness: .little, as: RaftTerm.self)
        else { return nil }
        name = wanted == .newest ? SnapshotStore.Name(index: index, term: term) : wanted
        let isAcceptable = length <= SnapshotFile.membersByteCountMax
        let payload = isAcceptable ? bytes.getSlice(at: end, length: Int(length)) : ByteBuffer()
        guard let payload else { return nil }
        members = RaftMembers(payload: payload)
        let expected = SnapshotFile.header(name, members: payload).bytes
        guard isAcceptable, length == 0 || members != nil,
            bytes.readableBytesView.starts(with: expected.readableBytesView)
        else {
            throw RaftError(
                .malformed,
                "the received snapshot at index \(name.index) has an invalid header")
        }
    }
}

/// Writes a snapshot under a temporary name; `finish` makes it durable and gives it its own.
final class SnapshotWriter {
    private let store: SnapshotStore
    private let name: SnapshotStore.Name
    private let file: any File
    private let partPath: String
    private let pause: () -> Void
    /// Bytes written so far.
    private(set) var byteCount: UInt64 = 0
    private var unsyncedByteCount = 0
    private var encoder: SnapshotFileEncoder

    /// Synced in steps, so that the log's syncs never wait for one large flush.
    private static let syncStep = 1 << 20

    init(
        store: SnapshotStore, name: SnapshotStore.Name, members: ByteBuffer,
        pause: @escaping () -> Void
    ) throws(RaftError) {
        self.store = store
        self.name = name
        self.pause = pause
        partPath = store.path(SnapshotStore.fileName(name) + SnapshotStore.partSuffix)
        encoder = SnapshotFileEncoder(name, members: members)
        do {
            file = try store.create(partPath)
            try file.truncate(byteCount: 0)
        } catch { throw SnapshotStore.failure(error) }
        try write(encoder.header)
    }

    /// Writes a chunk, however long it is.
    func append(_ chunk: ByteBuffer) throws(RaftError) {
        for part in encoder.encode(chunk) { try write(part) }
    }

    func finish() throws(RaftError) {
        try write(encoder.end())
        do {
            try file.sync()
            file.close()
            try store.fileSystem.rename(partPath, to: store.path(SnapshotStore.fileName(name)))
            try store.fileSystem.syncDirectory(store.directory)
        } catch { throw SnapshotStore.failure(error) }
    }

    /// Removes what was written; nothing depends on its success, the next start tries again.
    func abandon() {
        file.close()
        try? store.fileSystem.remove(partPath)
    }

    private func write(_ bytes: ByteBuffer) throws(RaftError) {
        var rest = bytes
        while let step = rest.readSlice(length: min(rest.readableBytes, Self.syncStep)),
            step.readableBytes > 0
        {
            try writeStep(step)
        }
    }

    private func writeStep(_ bytes: ByteBuffer) throws(RaftError) {
        do {
            try bytes.withUnsafeReadableBytes { (bytes) throws(FileSystemError) in
                try file.write(bytes, at: byteCount)
            }
            byteCount += UInt64(bytes.readableBytes)
            unsyncedByteCount += bytes.readableBytes
            guard unsyncedByteCount >= Self.syncStep else { return }
            unsyncedByteCount = 0
            try file.sync()
        } catch { throw SnapshotStore.failure(error) }
        // Most snapshots are replaced without ever being read. The ranges overlap, because only whole pages are evicted.
        file.evictFromCache(byteCount - min(byteCount, UInt64(4 * Self.syncStep))..<byteCount)
        pause()
    }
}

/// Reads a snapshot file's chunks, and refuses what isn't as it was written.
package final class SnapshotFileSource: RaftSnapshotSource {
    private let file: any File
    private var offset: UInt64
    private var crc: UInt32
    private var hasEnded = false
    /// Who belonged to the group by then; nil for those with which it was founded.
    package private(set) var members: RaftMembers?

    package init(file: any File, name: SnapshotStore.Name) throws(RaftError) {
        self.file = file
        crc = 0
        offset = 0
        let head = try read(SnapshotFile.headerByteCount)
        let lengthOffset = head.readerIndex + SnapshotFile.headerByteCount - 4
        let length = head.getInteger(at: lengthOffset, endianness: .little, as: UInt32.self) ?? 0
        guard length <= SnapshotFile.membersByteCountMax else { throw damaged() }
        let payload = try read(Int(length))
        members = RaftMembers(payload: payload)
        let header = SnapshotFile.header(name, members: payload)
        crc = header.crc
        guard header.bytes.readableBytesView.starts(with: head.readableBytesView),
            length == 0 || members != nil
        else {
            throw RaftError(
                damaged: .snapshot,
                "\(file.path) is damaged: it doesn't have a valid header for the snapshot at index \(name.index)"
            )
        }
    }

    package func next() throws -> ByteBuffer? {
        guard var (chunk, continues) = try nextRecord() else { return nil }
        while continues {
            guard let record = try nextRecord(),
                chunk.readableBytes + record.bytes.readableBytes <= Int(UInt32.max)
            else { throw damaged() }
            chunk.writeImmutableBuffer(record.bytes)
            continues = record.continues
        }
        return chunk
    }

    /// Reads to the end, and keeps nothing.
    func verify() throws(RaftError) {
        var continues = false
        while let record = try nextRecord() { continues = record.continues }
        guard !continues else { throw damaged() }
    }

    /// A chunk, or a part of it if it `continues`; nil at the end.
    private func nextRecord() throws(RaftError) -> (bytes: ByteBuffer, continues: Bool)? {
        guard !hasEnded else { return nil }
        var head = try read(SnapshotFile.recordHeaderByteCount)
        guard let expected = head.readInteger(endianness: .little, as: UInt32.self),
            let length = head.readInteger(endianness: .little, as: UInt32.self)
        else { throw damaged() }
        hasEnded = length == SnapshotFile.endMark
        let byteCount = hasEnded ? 0 : Int(length & ~SnapshotFile.continuationBit)
        guard byteCount <= SnapshotFile.recordByteCountMax else { throw damaged() }
        let bytes = try read(byteCount)
        crc = SnapshotFile.checksum(bytes, length: length, seed: crc)
        guard crc == expected else { throw damaged() }
        return hasEnded ? nil : (bytes, length & SnapshotFile.continuationBit != 0)
    }

    private func damaged() -> RaftError {
        RaftError(
            damaged: .snapshot,
            "\(file.path) is damaged before offset \(offset): a checksum doesn't match")
    }

    private func read(_ count: Int) throws(RaftError) -> ByteBuffer {
        let buffer: ByteBuffer?
        do throws(FileSystemError) {
            // Memory is taken only for bytes that are there.
            let total = try file.byteCount()
            let isThere = offset <= total && UInt64(count) <= total - offset
            buffer = isThere ? try file.readBuffer(count, at: offset) : nil
        } catch {
            throw SnapshotStore.failure(error)
        }
        guard let buffer, buffer.readableBytes == count else { throw damaged() }
        offset += UInt64(count)
        return buffer
    }
}

extension File {
    /// The bytes from `offset` on: `count` of them, or fewer at the end of the file.
    func readBuffer(_ count: Int, at offset: UInt64) throws(FileSystemError) -> ByteBuffer {
        var buffer = ByteBuffer()
        var failure: FileSystemError?
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { bytes in
            do throws(FileSystemError) {
                return try read(
                    into: UnsafeMutableRawBufferPointer(rebasing: bytes[..<count]), at: offset)
            } catch {
                failure = error
                return 0
            }
        }
        if let failure { throw failure }
        return buffer
    }
}

/// A snapshot on its way from a peer: the same bytes gather here, from wherever the last try broke
/// off, and count only once all of them are checked.
package final class SnapshotReceiver {
    private let store: SnapshotStore
    private let name: SnapshotStore.Name
    private let file: any File
    private let partPath: String
    /// Bytes received so far; the peer is asked for what follows.
    package private(set) var byteCount: UInt64
    private var isChecked = false

    init(store: SnapshotStore, name: SnapshotStore.Name) throws(RaftError) {
        self.store = store
        self.name = name
        partPath = store.path(SnapshotStore.fileName(name) + ".received" + SnapshotStore.partSuffix)
        do {
            file = try store.create(partPath)
            byteCount = try file.byteCount()
        } catch { throw SnapshotStore.failure(error) }
    }

    package func append(_ bytes: ByteBuffer) throws(RaftError) {
        isChecked = false
        do {
            try bytes.withUnsafeReadableBytes { (bytes) throws(FileSystemError) in
                try file.write(bytes, at: byteCount)
            }
        } catch { throw SnapshotStore.failure(error) }
        byteCount += UInt64(bytes.readableBytes)
    }

    /// What was received, from its beginning, after all chunks were checked. What doesn't pass is thrown away, so
    /// that the next try starts afresh.
    package func checkedSource() throws -> SnapshotFileSource {
        do {
            if !isChecked { try SnapshotFileSource(file: file, name: name).verify() }
            isChecked = true
            return try SnapshotFileSource(file: file, name: name)
        } catch {
            discard()
            throw error
        }
    }

    private func discard() {
        file.close()
        try? store.fileSystem.remove(partPath)
    }

    /// Checks all chunks, then makes the snapshot durable under its name. What doesn't pass is
    /// thrown away, so that the next try starts afresh.
    package func adopt() throws {
        _ = try checkedSource()
        do { try file.sync() } catch {
            // The system may take the lost bytes for written, and would tell the next try that they are.
            discard()
            throw error
        }
        file.close()
        try store.fileSystem.rename(partPath, to: store.path(SnapshotStore.fileName(name)))
        try store.fileSystem.syncDirectory(store.directory)
        try store.removeOlder(than: name)
    }

    package func close() { file.close() }
}
