internal import MarblePostgresValues

/// Reads the binary format.
struct CopyBinarySplitter: CopySplitter {
    private enum Part { case header, rows, end }

    private(set) var line: Int = 1
    private var part: Part = .header

    mutating func split(
        _ bytes: UnsafeMutableRawBufferPointer, isLast: Bool, into rows: inout CopyRows
    )
        throws -> Int
    {
        var start = 0
        while start < bytes.count,
            let size = try read(UnsafeRawBufferPointer(rebasing: bytes[start...]), into: &rows)
        {
            start += size
        }
        // As in PostgreSQL, the trailer is optional.
        if isLast, start < bytes.count || part == .header {
            throw WireError(.badCopyFileFormat, "the binary data ends within its header or a row")
        }
        return start
    }

    /// Reads the header, a row or the trailer, and returns its size; nil if it is incomplete.
    private mutating func read(_ bytes: UnsafeRawBufferPointer, into rows: inout CopyRows) throws
        -> Int?
    {
        if part == .header { return try readHeader(bytes) }
        guard part == .rows else { throw WireError(.badCopyFileFormat, "data follows the trailer") }
        guard let count = CopyBytes.integer(Int16.self, in: bytes, at: 0) else { return nil }
        if count == -1 {
            part = .end
            return 2
        }
        guard count == rows.columnCount else {
            throw WireError(
                .badCopyFileFormat, "row field count is \(count), expected \(rows.columnCount)")
        }
        guard try Self.values(ofRow: bytes, count: count, { _, _ in }) != nil else { return nil }
        let size = try Self.values(ofRow: bytes, count: count) { try rows.append($1, to: $0) }
        rows.endRow(line: line)
        line += 1
        return size
    }

    /// Passes on the values of the first row, and returns its size; nil if it is incomplete.
    @inline(__always)
    static func values(
        ofRow bytes: UnsafeRawBufferPointer, count: Int,
        _ take: (_ column: Int, UnsafeRawBufferPointer?) throws -> Void
    ) throws -> Int? {
        var end = 2
        for column in 0..<count {
            guard let size = CopyBytes.integer(Int32.self, in: bytes, at: end) else { return nil }
            guard size >= -1 else { throw WireError(.badCopyFileFormat, "invalid field size") }
            end += 4 + max(size, 0)
            guard end <= bytes.count else { return nil }
            try take(column, size < 0 ? nil : .init(rebasing: bytes[end - size..<end]))
        }
        return end
    }

    private mutating func readHeader(_ bytes: UnsafeRawBufferPointer) throws -> Int? {
        let start = CopyBytes.binarySignature.count
        guard CopyBytes.binarySignature.starts(with: bytes.prefix(start)) else {
            throw WireError(.badCopyFileFormat, "the data lacks the signature of the binary format")
        }
        guard let extensionSize = CopyBytes.integer(Int32.self, in: bytes, at: start + 4) else {
            return nil
        }
        // Only the upper half of the flags is critical.
        guard CopyBytes.integer(Int16.self, in: bytes, at: start) == 0, extensionSize >= 0 else {
            throw WireError(
                .badCopyFileFormat, "the binary header has unknown flags or a wrong size")
        }
        guard start + 8 + extensionSize <= bytes.count else { return nil }
        part = .rows
        return start + 8 + extensionSize
    }
}
