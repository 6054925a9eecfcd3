import MarbleEnvironment
package import MarbleReplication
import MarbleStore
package import NIOCore

/// A table's file that comes from a node or a store: in memory until it has been checked, so that only whole files are written.
package final class ReceivedTableFile: @unchecked Sendable {
    // Unchecked: one thread at a time has it.

    package let file: RaftStateFile
    private var memory: UnsafeMutableRawBufferPointer
    private var byteCount = 0

    /// Most files fit into this much (`docs/formats/table-file.md`). Memory that nobody has written to costs nothing.
    private static let firstByteCount = 68 << 20

    package init(_ file: RaftStateFile) {
        self.file = file
        memory = Self.allocate(Int(min(file.byteCount, UInt64(Self.firstByteCount))))
    }

    deinit { memory.deallocate() }

    private static func allocate(_ byteCount: Int) -> UnsafeMutableRawBufferPointer {
        .allocate(byteCount: byteCount, alignment: 64)
    }

    /// Takes the next bytes. Throws `damaged` where more come than the file has.
    package func append(_ bytes: ByteBuffer) throws {
        try bytes.withUnsafeReadableBytes { try append($0) }
    }

    func append(_ bytes: UnsafeRawBufferPointer) throws(StoreError) {
        let newByteCount = byteCount + bytes.count
        guard newByteCount <= file.byteCount else {
            throw StoreError(
                .damaged,
                "the node sends more of the table file \(file.name) than the \(file.byteCount) bytes that it has"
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

    /// Hands over the bytes, all of which have come. Throws `damaged` if they aren't those that the file must have.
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
