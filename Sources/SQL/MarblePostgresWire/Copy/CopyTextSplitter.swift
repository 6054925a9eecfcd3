internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// Reads the formats text and CSV. It removes quotes and escapes in place.
struct CopyTextSplitter: CopySplitter {
    private typealias Row = UnsafeMutableRawBufferPointer

    private let options: CopyOptions
    private let forceNull: [Bool]
    private let forceNotNull: [Bool]
    private var finder: CopyLineFinder
    /// Absent once it has been read.
    private var header: CopyOptions.Header
    private var hasEnded: Bool = false

    init(_ options: CopyOptions, _ schema: ArrowSchema) throws {
        (self.options, header, finder) = (options, options.header, CopyLineFinder(options))
        forceNull = try options.forceNull.flags(in: schema)
        forceNotNull = try options.forceNotNull.flags(in: schema)
    }

    var line: Int { finder.line }

    mutating func split(
        _ bytes: UnsafeMutableRawBufferPointer, isLast: Bool, into rows: inout CopyRows
    )
        throws -> Int
    {
        var start = 0
        while !hasEnded, start < bytes.count {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[start...])
            guard let (end, next) = try finder.firstRow(in: rest, isLast: isLast) else {
                return start
            }
            let row = Row(rebasing: bytes[start..<start + end])
            if end == 2, row.elementsEqual(CopyBytes.endMarker) {
                hasEnded = true
            } else if header == .absent {
                try read(row, into: &rows)
            } else if exchange(&header, with: .absent) == .matching {
                try match(row, with: rows.schema)
            }
            start += next
            finder.line += 1
        }
        // Before version 18, psql ends CSV with the marker. Since then, PostgreSQL reads it as a value.
        if options.format == .csv, !bytes[start...].allSatisfy("\r\n".utf8.contains) {
            throw Self.malformed("data follows the end marker \\.; quote it if it is a value")
        }
        return bytes.count
    }

    private func read(_ row: Row, into rows: inout CopyRows) throws {
        var position = 0
        for column in forceNull.indices {
            guard position <= row.count else {
                throw Self.malformed(
                    "missing data for column \"\(rows.schema.fields[column].name)\"")
            }
            let (value, isNull) = try takeValue(of: row, at: &position)
            guard position > row.count || column + 1 < forceNull.count else {
                throw Self.malformed("extra data after last expected column")
            }
            let becomesNull =
                isNull
                ? !forceNotNull[column] : forceNull[column] && CopyBytes.equal(value, options.null)
            try rows.append(becomesNull ? nil : value, to: column)
        }
        rows.endRow(line: line)
    }

    private func match(_ row: Row, with schema: ArrowSchema) throws {
        var position = 0
        let names = schema.fields.map(\.name)
        let hasAll = try names.allSatisfy { name in
            guard position <= row.count else { return false }
            let written = String(decoding: try takeValue(of: row, at: &position).0, as: UTF8.self)
            return written.sqlKey == name.sqlKey
        }
        guard hasAll, position > row.count else {
            throw Self.malformed("the header line doesn't match the columns \(names.sqlList)")
        }
    }

    /// Steps over a value and its delimiter, which leads beyond the row after the last value.
    @inline(__always)
    private func takeValue(of row: Row, at position: inout Int) throws
        -> (UnsafeRawBufferPointer, isNull: Bool)
    {
        let (start, bytes) = (position, UnsafeRawBufferPointer(row))
        let stops = (
            options.delimiter, options.format == .csv ? options.quote : CopyBytes.backslash
        )
        defer { position += 1 }
        position = CopyBytes.find(stops, in: bytes, from: start)
        let plainEnd = position
        while position < row.count, row[position] != options.delimiter {
            if options.format == .csv {
                let end = try unquote(row, at: &position)
                return (UnsafeRawBufferPointer(rebasing: row[start..<end]), false)
            }
            position = CopyBytes.find(stops, in: bytes, from: position + 2)
        }
        let written = UnsafeRawBufferPointer(rebasing: row[start..<position])
        let isNull = CopyBytes.equal(written, options.null)
        if isNull || position == plainEnd { return (written, isNull) }
        let end = try plainEnd + Self.unescape(Row(rebasing: row[plainEnd..<position]))
        return (UnsafeRawBufferPointer(rebasing: row[start..<end]), false)
    }

    /// Advances from a value's first quote to its delimiter, and returns where the unquoted value ends.
    private func unquote(_ row: Row, at position: inout Int) throws -> Int {
        var (end, isQuoted) = (position, false)
        while position < row.count, isQuoted || row[position] != options.delimiter {
            defer { position += 1 }
            if isQuoted, row[position] == options.escape, position + 1 < row.count,
                row[position + 1] == options.quote || row[position + 1] == options.escape
            {
                position += 1
            } else if row[position] == options.quote {
                isQuoted.toggle()
                continue
            }
            row[end] = row[position]
            end += 1
        }
        guard !isQuoted else { throw Self.malformed("unterminated CSV quoted field") }
        return end
    }

    /// Returns the value's new size.
    private static func unescape(_ value: Row) throws -> Int {
        var (position, end) = (0, 0)
        while position < value.count {
            var byte = value[position]
            position += 1
            if byte == CopyBytes.backslash {
                guard position < value.count else { break }
                byte = try takeEscaped(of: value, at: &position)
            }
            value[end] = byte
            end += 1
        }
        return end
    }

    private static func takeEscaped(of value: Row, at position: inout Int) throws -> UInt8 {
        let first = value[position]
        guard first != UInt8(ascii: ".") else {
            throw malformed("the end marker \\. must be alone on its line")
        }
        let isHex = first == UInt8(ascii: "x")
        let (start, radix) = (isHex ? position + 1 : position, UInt8(isHex ? 16 : 8))
        var (end, code) = (start, UInt8(0))
        while end < min(position + 3, value.count) {
            let (decimal, letter) = (value[end] &- 0x30, (value[end] | 0x20) &- 0x61)
            let digit = decimal < 10 ? decimal : letter < 6 ? letter + 10 : radix
            guard digit < radix else { break }
            (end, code) = (end + 1, code &* radix &+ digit)
        }
        position = max(end, position + 1)
        if end > start { return code }
        return CopyBytes.controlLetters.firstIndex(of: first).map { UInt8($0 + 8) } ?? first
    }

    private static func malformed(_ message: String) -> WireError {
        WireError(.badCopyFileFormat, message)
    }
}
