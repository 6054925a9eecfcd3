package import MarbleArrow

/// The records of a request's JSON body, each of which is accepted or rejected on its own. It does no I/O.
package struct JSONEvents {
    package struct Rejection: Sendable {
        /// Counted from 1.
        package let number: Int
        package let text: ArrowBuffer
        package let reason: String
    }

    /// What remains of the records for a table.
    package struct Screening {
        /// The accepted records as JSON Lines, without the members that have no column.
        package var lines: [UInt8] = []
        package var rejections: [Rejection] = []
        /// The table's columns with the types that the accepted records need, followed by the new ones.
        package var fields: [ArrowField]
    }

    private let bytes: ArrowBuffer
    private var records: [Range<Int>] = []

    /// - Parameter member: the member of each top-level value that has its records.
    package init(_ bytes: ArrowBuffer, member: String?) throws {
        self.bytes = bytes
        records = try bytes.withUnsafeBytes { text in
            try ReadingResources.reserve(
                text.count { $0 == 0x2C || $0 == 0x0A || $0 == 0x7B }, times: 64)
            var values = try Self.values(in: text)
            if let member {
                values = try values.flatMap { try Self.records(in: $0, member: member) }
            }
            guard let base = text.baseAddress else { return [] }
            return values.compactMap { value in
                value.baseAddress.map { $0 - base..<$0 - base + value.count }
            }
        }
    }

    /// All records as JSON Lines.
    package var lines: [UInt8] {
        bytes.withUnsafeBytes { text in records.reduce(into: []) { $0 += text[$1] + [0x0A] } }
    }

    /// - Parameter evolves: whether the table can get new columns and wider types.
    package func screened(
        by converter: JSONRowConverter, for table: [ArrowField], key: [String], evolves: Bool
    ) throws -> Screening {
        try bytes.withUnsafeBytes { text in
            let rows = records.map { JSONRowConverter.Row(text.part($0), isKey: false) }
            let sieve = JSONSieve(converter: converter, key: key)
            let (fields, reasons) =
                try evolves
                ? sieve.evolving(table, for: rows) : (table, sieve.flaws(in: rows, for: table))
            var result = Screening(fields: fields)
            let names = ColumnNames(fields)
            let filler = fields.first { !$0.hasDefault && $0.metadata["marble.default"] == nil }?
                .name
            for (place, row) in rows.enumerated() {
                if let reason = reasons[place] {
                    try ReadingResources.reserve(2 * row.text.count)
                    result.rejections.append(
                        Rejection(
                            number: place + 1, text: ArrowBuffer(Array(row.text)), reason: reason))
                } else {
                    try Self.append(row.text, keeping: names, or: filler, to: &result.lines)
                }
            }
            return result
        }
    }

    /// - Parameter filler: the column that is null in an object without other columns, which an import would skip.
    private static func append(
        _ object: Bytes, keeping names: ColumnNames, or filler: String?, to lines: inout [UInt8]
    ) throws {
        try ReadingResources.reserve(2 * object.count)
        let members = try JSONMessage.members(of: object).compactMap { member in
            names[member.name].map { (name: $0, value: member.value) }
        }
        lines.append(UInt8(ascii: "{"))
        for (number, member) in members.enumerated() {
            if number > 0 { lines.append(UInt8(ascii: ",")) }
            JSONMessage.append(.text(member.name), .utf8, to: &lines)
            lines.append(UInt8(ascii: ":"))
            lines += member.value
        }
        if members.isEmpty, let filler {
            JSONMessage.append(.text(filler), .utf8, to: &lines)
            lines += ":null".utf8
        }
        lines += "}\n".utf8
    }

    /// The items of an array, or consecutive values. A malformed value ends before the next line that begins with a brace.
    private static func values(in whole: Bytes) throws -> [Bytes] {
        let text = whole.starts(with: [0xEF, 0xBB, 0xBF]) ? whole.part(3..<whole.count) : whole
        var (tokens, values): (JSONTokens, [Bytes]) = (JSONTokens(text), [])
        tokens.skipBlanks()
        if tokens.byte == UInt8(ascii: "[") {
            let isValid = (try? tokens.takeArray(depth: 0) { values.append(text.part($0)) }) != nil
            tokens.skipBlanks()
            guard isValid, tokens.byte == nil else {
                throw FileError("the body is not one valid JSON array; correct the JSON")
            }
            return values
        }
        while tokens.byte != nil {
            let start = tokens.position
            if tokens.byte != UInt8(ascii: "{") || (try? tokens.takeValue(depth: 0)) == nil {
                tokens.position =
                    (start..<text.count).first {
                        text[$0] == 0x0A && ($0 + 1 == text.count || text[$0 + 1] == 0x7B)
                    } ?? text.count
            }
            values.append(text.part(start..<tokens.position))
            tokens.skipBlanks()
        }
        return values
    }

    private static func records(in envelope: Bytes, member: String) throws -> [Bytes] {
        let found = try JSONMessage.members(of: envelope).filter {
            $0.name.utf8.elementsEqual(member.utf8)
        }
        guard found.count == 1, let value = found.first?.value, [0x5B, 0x7B].contains(value[0])
        else {
            throw FileError(
                "the body needs one member \(member.quoted) with an array or object; correct the parameter rows"
            )
        }
        return JSONMessage.items(of: value) ?? [value]
    }
}
