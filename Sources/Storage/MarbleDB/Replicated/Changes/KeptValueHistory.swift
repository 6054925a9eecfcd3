import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import NIOCore
import Synchronization

/// The `KeptValues` of the latest merges, with which a node serves their changes from its log.
///
/// Like `EffectiveEntries`, it is saved beside the snapshots, and losing it only shortens the history
/// (`docs/formats/change-journal.md`).
final class KeptValueHistory: Sendable {
    /// Consecutive records. A record omits its descriptor if the previous one has the same.
    private struct Block {
        var lastIndex: RaftIndex = 0
        var bytes: ByteBuffer = ByteBuffer()

        mutating func append(_ values: KeptValues, at index: RaftIndex, repeatsDescriptor: Bool) {
            lastIndex = index
            bytes.writeMultipleIntegers(
                index, UInt32(values.body.readableBytes), UInt8(repeatsDescriptor ? 0 : 1),
                endianness: .little)
            if !repeatsDescriptor {
                let own = values.descriptor
                bytes.writeMultipleIntegers(
                    own.shards.rawValue, own.shardCount, UInt32(own.header.readableBytes),
                    endianness: .little)
                bytes.writeImmutableBuffer(own.header)
            }
            bytes.writeImmutableBuffer(values.body)
        }

        func values(at wanted: RaftIndex) -> KeptValues? {
            var (rest, descriptor) = (bytes, KeptValues.Descriptor())
            while let (index, length, hasDescriptor) = rest.readMultipleIntegers(
                endianness: .little, as: (UInt64, UInt32, UInt8).self), index <= wanted
            {
                if hasDescriptor != 0 {
                    guard
                        let (shards, count, headerLength) = rest.readMultipleIntegers(
                            endianness: .little, as: (UInt64, UInt32, UInt32).self),
                        let header = rest.readSlice(length: Int(headerLength))
                    else { return nil }
                    descriptor = KeptValues.Descriptor(
                        shards: ShardSet(rawValue: shards), shardCount: count, header: header)
                }
                guard let body = rest.readSlice(length: Int(length)) else { return nil }
                if index == wanted { return KeptValues(descriptor: descriptor, body: body) }
            }
            return nil
        }
    }

    private struct State {
        var blocks: CircularBuffer<Block> = CircularBuffer()
        var byteCount: Int = 0
        /// The last record's descriptor, while its block can take more records.
        var open: KeptValues.Descriptor?

        mutating func shrink(to byteCountMax: Int) {
            while byteCount > byteCountMax, let oldest = blocks.popFirst() {
                byteCount -= oldest.bytes.readableBytes
            }
            if blocks.isEmpty { open = nil }
        }
    }

    static let defaultByteCountMax: Int = 32 << 20
    /// A lookup reads a block from its start. One more small record still fits an allocation of 4 KiB.
    private static let blockByteCount: Int = 3584

    private let byteCountMax: Int
    private let state: Mutex<State> = Mutex(State())
    /// What this process has written to the file.
    private let saved: Mutex<(lastIndex: RaftIndex, byteCount: Int)> = Mutex((0, 0))

    init(byteCountMax: Int = defaultByteCountMax) { self.byteCountMax = byteCountMax }

    var isEmpty: Bool { state.withLock { $0.blocks.isEmpty } }

    /// Ignores an entry that is applied again after a restart.
    func add(_ values: KeptValues, at index: RaftIndex) {
        guard values.body.readableBytes < byteCountMax else { return }
        state.withLock { state in
            guard index > state.blocks.last?.lastIndex ?? 0 else { return }
            var block = state.open == nil ? Block() : state.blocks.removeLast()
            let before = block.bytes.readableBytes
            block.append(values, at: index, repeatsDescriptor: state.open == values.descriptor)
            state.byteCount += block.bytes.readableBytes - before
            state.open = block.bytes.readableBytes < Self.blockByteCount ? values.descriptor : nil
            state.blocks.append(block)
            state.shrink(to: byteCountMax)
        }
    }

    subscript(index: RaftIndex) -> KeptValues? {
        let block: Block? = state.withLock { state in
            var (low, high) = (0, state.blocks.count)
            while low < high {
                let middle = (low + high) / 2
                let isEarlier = state.blocks[offset: middle].lastIndex < index
                if isEarlier { low = middle + 1 } else { high = middle }
            }
            return low < state.blocks.count ? state.blocks[offset: low] : nil
        }
        return block?.values(at: index)
    }

    // MARK: The file

    /// Appends the new blocks to the file, or rewrites it if it is large or from another process. A failure is ignored.
    func save(to path: String) {
        saved.withLock { saved in
            let blocks: CircularBuffer<Block> = state.withLock { state in
                state.open = nil
                return state.blocks
            }
            guard let lastIndex = blocks.last?.lastIndex else {
                try? PosixFileSystem().remove(path)
                return saved = (0, 0)
            }
            if saved.byteCount > 2 * byteCountMax { saved = (0, 0) }
            var bytes = ByteBuffer()
            for block in blocks where block.lastIndex > saved.lastIndex {
                bytes.writeMultipleIntegers(
                    block.lastIndex, UInt32(block.bytes.readableBytes), Self.checksum(of: block),
                    endianness: .little)
                bytes.writeImmutableBuffer(block.bytes)
            }
            let offset = UInt64(saved.byteCount)
            do {
                let file = try PosixFileSystem().open(path, .create)
                defer { file.close() }
                try file.truncate(byteCount: offset)
                try bytes.withUnsafeReadableBytes { try file.write($0, at: offset) }
                saved = (lastIndex, saved.byteCount + bytes.readableBytes)
            } catch {
                saved = (0, 0)
            }
        }
    }

    /// Adds the file's blocks, up to the first one that is damaged.
    func load(from path: String) {
        guard let stored = try? PosixFileSystem().readAll(path, byteCountMax: 5 * byteCountMax)
        else { return }
        var rest = ByteBuffer(bytes: stored)
        while let (lastIndex, length, checksum) = rest.readMultipleIntegers(
            endianness: .little, as: (UInt64, UInt32, UInt32).self),
            let bytes = rest.readBytes(length: Int(length))
        {
            let block = Block(lastIndex: lastIndex, bytes: ByteBuffer(bytes: bytes))
            guard checksum == Self.checksum(of: block), block.values(at: lastIndex) != nil else {
                return
            }
            state.withLock { state in
                guard lastIndex > state.blocks.last?.lastIndex ?? 0 else { return }
                state.blocks.append(block)
                (state.byteCount, state.open) = (state.byteCount + bytes.count, nil)
                state.shrink(to: byteCountMax)
            }
        }
    }

    private static func checksum(of block: Block) -> UInt32 {
        block.bytes.withUnsafeReadableBytes { CRC32C.checksum($0) }
    }
}
