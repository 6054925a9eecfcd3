package import MarbleArrow
package import NIOCore

/// Writes a result as `DataRow` messages.
package struct RowEncoder: Sendable {
    package let columns: [ColumnEncoder]
    private let style: TextStyle
    private let zone: ZoneRules

    /// The values of this many rows usually stay in the processor's cache until they are arranged as rows.
    private static let stepRowCount: Int = 1024
    private static let byteCountMax: Int = 1 << 30

    /// - Parameter formats: none for text, one for all columns, or one for each.
    package init(_ schema: ArrowSchema, formats: [ValueFormat], style: TextStyle) throws {
        guard formats.count <= 1 || formats.count == schema.fields.count else {
            throw WireError(
                .protocolViolation,
                "bind message has \(formats.count) result formats but query has \(schema.fields.count) columns"
            )
        }
        guard schema.fields.count <= Int16.max else {
            throw WireError(.programLimitExceeded, "a result can have at most \(Int16.max) columns")
        }
        columns = try schema.fields.enumerated().map {
            try ColumnEncoder(
                $1, format: formats.count > 1 ? formats[$0] : formats.first ?? .text, style: style)
        }
        self.style = style
        // A text has its offset, so it means the same instant in UTC.
        zone = ZoneRules(style.timeZone) ?? .utc
    }

    /// Texts have the time zone UTC.
    package init(columns: [ColumnEncoder]) {
        (self.columns, style, zone) = (columns, TextStyle(), .utc)
    }

    /// Writes only whole messages, even if it throws.
    package func write(_ rows: ArrowRecordBatch, to output: inout ByteBuffer) throws {
        guard rows.columns.count == columns.count else { throw WireError.changedResult }
        for offset in stride(from: 0, to: rows.rowCount, by: Self.stepRowCount) {
            let rowCount = min(Self.stepRowCount, rows.rowCount - offset)
            var values = ValueWriter(capacity: 24 * rowCount * columns.count)
            values.adopt(style, zone: zone)
            var starts = try columns.indices.map { index in
                let start = values.count
                try columns[index].write(
                    rows.columns[index].slice(offset: offset, length: rowCount),
                    of: rows.schema.fields[index], to: &values)
                guard values.count + output.writerIndex <= Self.byteCountMax else {
                    throw WireError(
                        .programLimitExceeded,
                        "a part of the result exceeds 1 GiB; select smaller values")
                }
                return start
            }
            values.withBytes { bytes in
                output.writeWithUnsafeMutableBytes(minimumWritableBytes: bytes.count + 7 * rowCount)
                {
                    Self.arrange(bytes, from: &starts, rowCount: rowCount, in: $0)
                }
            }
        }
    }

    /// Copies the next value of each column into each message, and returns the size of the messages.
    private static func arrange(
        _ values: UnsafeRawBufferPointer, from starts: inout [Int], rowCount: Int,
        in messages: UnsafeMutableRawBufferPointer
    ) -> Int {
        guard let source = values.baseAddress, let target = messages.baseAddress else { return 0 }
        var end = target
        for _ in 0..<rowCount {
            let message = end
            end += 7
            for index in starts.indices {
                let value = source + starts[index]
                let size = 4 + max(Int(Int32(bigEndian: value.loadUnaligned(as: Int32.self))), 0)
                if size <= 32, starts[index] + 32 <= values.count,
                    end - target + 32 <= messages.count
                {
                    // A copy of a fixed size needs no call, and the next value overwrites its excess.
                    end.storeBytes(
                        of: value.loadUnaligned(as: SIMD32<UInt8>.self), as: SIMD32<UInt8>.self)
                } else {
                    end.copyMemory(from: value, byteCount: size)
                }
                end += size
                starts[index] += size
            }
            message.storeBytes(of: UInt8(ascii: "D"), as: UInt8.self)
            message.storeBytes(
                of: Int32(end - message - 1).bigEndian, toByteOffset: 1, as: Int32.self)
            message.storeBytes(of: Int16(starts.count).bigEndian, toByteOffset: 5, as: Int16.self)
        }
        assert(end - target == values.count + 7 * rowCount)
        return end - target
    }
}
