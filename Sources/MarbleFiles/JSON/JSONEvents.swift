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

    /// Limits the memory of a conversion, in which absent members take space too.
    private static let valueCountMax: Int = 2_000_000
    private static let rowCountMax: Int = 1000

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
            var result = Screening(fields: table)
            let rows = records.map { JSONRowConverter.Row(text.part($0), isKey: false) }
            if evolves {
                for start in stride(from: 0, to: rows.count, by: Self.rowCountMax) {
                    let part = Array(rows[start...].prefix(Self.rowCountMax))
                    result.fields = try converter.evolved(
                        result.fields, key: key, for: part, isSelective: true)
                }
            }
            let positions = key.compactMap { result.fields.position(matching: $0) }
            let step = max(
                Self.valueCountMax / max(ArrowSchema(result.fields).nestedColumnCount, 1), 1)
            let names = Dictionary(result.fields.map { ($0.name.lowercased(), $0.name) }) {
                first, _ in first
            }
            for start in stride(from: 0, to: rows.count, by: min(step, Self.rowCountMax)) {
                let part = Array(rows[start...].prefix(min(step, Self.rowCountMax)))
                let flaws = try converter.convert(part, to: result.fields, key: positions).flaws
                let reasons = Dictionary(flaws.map { ($0.row, $0.reason) }) { $1 }
                for (place, row) in part.enumerated() {
                    if let reason = reasons[place] ?? Self.flaw(in: row.text, keeping: names) {
                        try ReadingResources.reserve(2 * row.text.count + 3 * reason.utf8.count)
                        result.rejections.append(
                            Rejection(
                                number: start + place + 1, text: ArrowBuffer(Array(row.text)),
                                reason: reason))
                    } else {
                        try Self.append(row.text, keeping: names, to: &result.lines)
                    }
                }
            }
            return result
        }
    }

    /// What an import refuses even in a value that is stored as text, such as half of a surrogate pair.
    private static func flaw(in object: Bytes, keeping names: [String: String]) -> String? {
        for member in (try? JSONMessage.members(of: object)) ?? []
        where names[member.name.lowercased()] != nil {
            do {
                try ValueProfile().add(json: member.value, at: Place(file: 0, offset: 0), [])
            } catch {
                return "column \(member.name.quoted) \(error.message)"
            }
        }
        return nil
    }

    /// - Parameter names: the columns, by their names in lowercase.
    private static func append(
        _ object: Bytes, keeping names: [String: String], to lines: inout [UInt8]
    )
        throws
    {
        try ReadingResources.reserve(2 * object.count)
        let members = try JSONMessage.members(of: object).compactMap { member in
            names[member.name.lowercased()].map { (name: $0, value: member.value) }
        }
        lines.append(UInt8(ascii: "{"))
        for (number, member) in members.enumerated() {
            if number > 0 { lines.append(UInt8(ascii: ",")) }
            JSONMessage.append(.text(member.name), .utf8, to: &lines)
            lines.append(UInt8(ascii: ":"))
            lines += member.value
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
