internal import MarbleArrow

/// The values of consecutive rows, encoded a column at a time. Keys and values are assembled from them.
struct EncodedColumns {
    private let values: MessageBuffer = MessageBuffer()
    /// Where the values begin, by column and then by row, and where the last one ends.
    private var starts: [Int] = []
    private var rows: Range<Int> = 0..<0

    mutating func encode(_ rows: Range<Int>, of columns: [ArrowArray], with record: RecordEncoder)
        throws
    {
        self.rows = rows
        values.removeAll()
        starts = [0]
        starts.reserveCapacity(rows.count * columns.count + 1)
        for (field, column) in zip(record.fields, columns) {
            try Self.encode(rows, of: column, with: field.encode, to: values, ends: &starts)
        }
    }

    /// As parameters, the column and the closure are not retained for each value.
    @inline(never)
    private static func encode(
        _ rows: Range<Int>, of column: ArrowArray, with encode: ValueEncoder,
        to values: MessageBuffer, ends: inout [Int]
    ) throws {
        for row in rows {
            ends.append(try values.part { try encode(column, row, values) }.upperBound)
        }
    }

    /// Appends some columns of a row as the fields of a record.
    func append(_ row: Int, columns: [Int], as record: RecordEncoder, to buffer: MessageBuffer) {
        assert(rows.contains(row))
        for position in columns.indices {
            let value = columns[position] * rows.count + row - rows.lowerBound
            buffer.append(record.fields[position].prefix)
            buffer.append(values[starts[value]..<starts[value + 1]])
        }
        buffer.append(record.suffix)
    }
}
