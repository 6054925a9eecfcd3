import MarbleEnvironment
package import MarbleReplication
import MarbleStore
package import NIOCore

/// A table file from a node or a store. It is held in memory until it is checked, so that only intact files are written.
package final class ReceivedTableFile: @unchecked Sendable {
    // Unchecked: only one thread at a time uses it.

    package let file: RaftStateFile
    private var memory: UnsafeMutableRawBufferPointer
    private var byteCount = 0

    /// Most files fit into this much (`docs/formats/table-file.md`). Untouched pages use no memory.
    private static let firstByteCount = 68 << 20
    /// The expected size may be that of another replica's copy, which can be far smaller if only that one is encoded.
    private static let extraByteCountMax: UInt64 = 4 << 30

    package init(_ file: RaftStateFile) {
        self.file = file
        memory = Self.allocate(Int(min(file.byteCount, UInt64(Self.firstByteCount))))
    }

    deinit { memory.deallocate() }

    private static func allocate(_ byteCount: Int) -> UnsafeMutableRawBufferPointer {
        .allocate(byteCount: byteCount, alignment: 64)
    }

    /// Throws `damaged` if the bytes exceed what any copy of the file can have.
    package func append(_ bytes: ByteBuffer) throws {
        try bytes.withUnsafeReadableBytes { try append($0) }
    }

    func append(_ bytes: UnsafeRawBufferPointer) throws(StoreError) {
        let newByteCount = byteCount + bytes.count
        guard
            UInt64(newByteCount) - min(UInt64(newByteCount), file.byteCount)
                <= Self.extraByteCountMax
        else {
            throw StoreError(
                .damaged,
                "the table file \(file.name) is longer than the expected \(file.byteCount) bytes"
            )
        }
        if newByteCount > memory.count {
            let larger = Self.allocate(max(newByteCount, memory.count * 2))
            larger.copyMemory(from: UnsafeRawBufferPointer(rebasing: memory[..<byteCount]))
            memory.deallocate()
            memory = larger
        }
        UnsafeMutableRawBufferPointer(rebasing: memory[byteCount..<newByteCount])
            .copyMemory(from: bytes)
        byteCount = newByteCount
    }

    /// Verifies the complete file and transfers the ownership of its bytes. Throws `damaged` if it is corrupt.
    func checkedBytes() throws(StoreError) -> FileMapping {
        let mapping = FileMapping(UnsafeRawBufferPointer(rebasing: memory[..<byteCount])) { bytes in
            bytes.deallocate()
        }
        memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
        byteCount = 0
        try TableDirectory.verify(mapping, name: file.name, byteCount: file.byteCount)
        return mapping
    }
}
