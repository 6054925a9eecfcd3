internal import NIOCore

/// A `COPY FROM` in progress. The server stores earlier rows while the command encodes later ones.
final class BinaryCopy {
    private let connection: PostgresConnection
    private var bytes: [UInt8] =
        Array("PGCOPY\n".utf8) + [0xFF, 0x0D, 0x0A] + repeatElement(0, count: 9)

    private static let sendByteCount: Int = 64 << 10

    init(_ statement: String, on connection: PostgresConnection) async throws {
        self.connection = connection
        try await connection.run(statement)
    }

    /// The body of a `DataRow` has the layout of a binary row.
    func write(dataRows: ByteBuffer) async throws {
        dataRows.withUnsafeReadableBytes { messages in
            var start = 0
            while start < messages.count {
                let end =
                    start + 1
                    + Int(
                        Int32(
                            bigEndian: messages.loadUnaligned(
                                fromByteOffset: start + 1, as: Int32.self)))
                bytes += UnsafeRawBufferPointer(rebasing: messages[start + 5..<end])
                start = end
            }
        }
        if bytes.count >= Self.sendByteCount { try await send() }
    }

    /// - Parameter field: the value of an additional first column.
    func write(
        _ changes: ArraySlice<RowChange>, columnCount: Int,
        first field: ((RowChange.Part) -> [UInt8])? = nil
    ) async throws {
        let count = Int16(columnCount + (field == nil ? 0 : 1))
        var (part, head): (RowChange.Part?, [UInt8]) = (nil, [])
        for change in changes {
            if exchange(&part, with: change.part) != change.part {
                head =
                    withUnsafeBytes(of: count.bigEndian, Array.init) + (field?(change.part) ?? [])
            }
            bytes += head
            change.values.withUnsafeReadableBytes { bytes += $0 }
            if bytes.count >= Self.sendByteCount { try await send() }
        }
    }

    /// Returns the number of rows that were stored.
    @discardableResult
    func finish() async throws -> Int {
        bytes += [0xFF, 0xFF]
        try await send()
        return try await connection.endCopy()
    }

    private func send() async throws {
        try await connection.send(bytes)
        bytes.removeAll(keepingCapacity: true)
    }
}
