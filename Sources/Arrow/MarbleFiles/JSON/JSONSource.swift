internal import MarbleArrow

/// A JSON file that has been examined completely.
struct JSONSource: RowSource {
    private static let columnCountMax = 10_000
    /// Limits the memory of a batch, in which absent members take space too.
    private static let batchFieldCountMax = 2_000_000

    private(set) var columns: [SourceColumn] = []
    private(set) var rowCount: Int?
    private(set) var hasLongRows = false
    let notes: [String] = []
    private let text: TextFile
    private let records: JSONRecords
    private let start: Int

    var summary: String {
        "\(records.isArray ? "a JSON array" : "JSON Lines"), \(text.encoding.name)"
    }

    /// - Parameter number: of the file within the command.
    init(_ text: TextFile, number: Int, datePatterns: [DatePattern]) async throws {
        self.text = text
        let (head, mark) = try text.head(byteCount: 1 << 16)
        let first = head[mark...].firstIndex { $0 > 0x20 } ?? mark
        let records = JSONRecords(isArray: head[first...].first == 0x5B)
        self.records = records
        start = records.isArray ? first + 1 : mark
        let whole = ValueProfile(isRow: true)
        var (isClosed, hasLongRows) = (false, false)
        try await process(recordCountMax: .max) { chunk in
            let row = ValueProfile(isRow: true)
            var members = MemberCache<ValueProfile>()
            let isClosed = try records.forEach(in: chunk.bytes, at: chunk.offset) { found, offset in
                row.jsonCount += 1
                for (position, (key, value)) in found.enumerated() {
                    do throws(ValueFlaw) {
                        let profile = try members.value(for: key, at: position, row.member)
                        guard profile.lastObjectOffset != offset else {
                            throw ValueFlaw(message: "occurs twice in one object; remove one")
                        }
                        profile.lastObjectOffset = offset
                        try profile.add(
                            json: value, at: Place(file: number, offset: offset), datePatterns)
                    } catch {
                        throw TextFlaw(
                            offset: offset, message: "column \(key.string.quoted) \(error.message)")
                    }
                }
                guard row.fields.count <= Self.columnCountMax else { throw Self.tooWide(offset) }
            }
            return (row: row, isClosed: isClosed, offset: chunk.offset, isLong: chunk.hasLongRecord)
        } deliver: { chunk in
            guard !isClosed || chunk.row.jsonCount == 0 else {
                throw TextFlaw(
                    offset: chunk.offset,
                    message: "text follows the array of rows; correct the JSON")
            }
            whole.merge(chunk.row)
            isClosed = isClosed || chunk.isClosed
            hasLongRows = hasLongRows || chunk.isLong
            guard whole.fields.count <= Self.columnCountMax else {
                throw Self.tooWide(chunk.offset)
            }
        }
        guard isClosed == records.isArray else {
            throw text.error(
                TextFlaw(
                    offset: .max, message: "the array of rows is not closed; copy the complete file"
                ))
        }
        rowCount = whole.jsonCount
        self.hasLongRows = hasLongRows
        columns = whole.fields.map { name, profile in
            SourceColumn(
                name: name, content: .text(profile), hasNulls: profile.jsonCount < whole.jsonCount)
        }
    }

    private static func tooWide(_ offset: Int) -> TextFlaw {
        TextFlaw(
            offset: offset,
            message: "the rows have more than \(columnCountMax) distinct keys, and each would be a "
                + "column; move them into a nested object, which becomes a map")
    }

    func place(of offset: Int) -> String { text.place(of: offset) }

    func read(as plans: [ColumnPlan], deliver: ([ArrowArray]) async throws -> Void) async throws {
        let records = records
        let positions = Dictionary(
            columns.enumerated().map { (Array($1.name.utf8), $0) }, uniquingKeysWith: min)
        let countMax = max(100, Self.batchFieldCountMax / max(plans.count, 1))
        try await process(recordCountMax: countMax) { chunk in
            let builders = plans.map { ArrowColumnBuilder($0.reader.type) }
            var members = MemberCache<Int?>()
            var values = [Bytes?](repeating: nil, count: plans.count)
            _ = try records.forEach(in: chunk.bytes, at: chunk.offset) { found, offset in
                for (position, (key, value)) in found.enumerated() where value[0] != 0x6E {
                    guard let column = try members.value(for: key, at: position, { positions[$0] })
                    else {
                        throw TextFlaw(
                            offset: offset, message: "the file changed during the import")
                    }
                    values[column] = value
                }
                for (column, plan) in plans.enumerated() {
                    do throws(ValueFlaw) {
                        if let value = values[column] {
                            try plan.reader.append(json: value, to: builders[column])
                            values[column] = nil
                        } else {
                            try plan.appendNull(to: builders[column])
                        }
                    } catch {
                        throw TextFlaw(offset: offset, message: plan.message(error))
                    }
                }
            }
            return try builders.map { try $0.makeArray() }
        } deliver: { arrays in
            try await deliver(arrays)
        }
    }

    /// The columns after a table has followed all rows.
    func evolved(_ known: [ArrowField], key: [String], by converter: JSONRowConverter) async throws
        -> [ArrowField]
    {
        var fields = known
        try await process(recordCountMax: 1000) {
            $0
        } deliver: { chunk in
            var rows: [JSONRowConverter.Row] = []
            _ = try records.forEach(in: chunk.bytes, at: chunk.offset) { _, offset in
                let rest = chunk.bytes.part(offset - chunk.offset..<chunk.bytes.count)
                var tokens = JSONTokens(rest)
                if (try? tokens.takeValue(depth: 0)) != nil {
                    rows.append(JSONRowConverter.Row(rest.part(0..<tokens.position), isKey: false))
                }
            }
            fields = try withExtendedLifetime(chunk) {
                try converter.evolved(fields, key: key, for: rows, isSelective: false)
            }
        }
        return fields
    }

    private func process<Result: Sendable>(
        recordCountMax: Int, transform: @escaping @Sendable (TextFile.Chunk) throws -> Result,
        deliver: (Result) async throws -> Void
    ) async throws {
        try await text.process(
            from: start,
            recordsEnd: { bytes, _, isEnd in
                records.end(of: bytes, isEnd: isEnd, countMax: recordCountMax)
            }, transform: transform, deliver: deliver)
    }
}

/// Remembers what the key at each position of an object stands for, as consecutive objects usually have the same keys.
struct MemberCache<Value> {
    private var entries: [(key: [UInt8], value: Value)?] = []

    mutating func value(
        for key: Bytes, at position: Int, _ lookUp: ([UInt8]) -> Value
    ) throws(ValueFlaw) -> Value {
        while entries.count <= position { entries.append(nil) }
        if let entry = entries[position], entry.key.elementsEqual(key) { return entry.value }
        let value = lookUp(try JSONValues.content(key))
        entries[position] = (Array(key), value)
        return value
    }
}

extension ValueProfile {
    /// Adds a JSON value whose syntax has been checked.
    func add(json: Bytes, at place: Place, _ datePatterns: [DatePattern]) throws(ValueFlaw) {
        if !isJSON { try ReadingResources.reserve(ReadingResources.profileByteCount) }
        isJSON = true
        guard json[0] != 0x6E else { return }
        jsonCount += 1
        switch json[0] {
        case 0x22:
            if !exchange(&hasStrings, with: true) {
                firstString = Tally.Miss(
                    place: place, shown: json.part(1..<json.count - 1).shown, precedingMatchCount: 0
                )
            }
            stringCount += 1
            let content = json.part(1..<json.count - 1)
            guard content.contains(0x5C) else {
                return add(string: content, at: place, datePatterns)
            }
            try JSONValues.content(content).withUnsafeBytes {
                add(string: $0, at: place, datePatterns)
            }
        case 0x5B:
            let items = items ?? ValueProfile()
            self.items = items
            for item in JSONValues.items(json) {
                try items.add(json: item, at: place, datePatterns)
            }
        case 0x7B:
            hasObjects = true
            var keys: Set<[UInt8]> = []
            for (key, value) in try JSONValues.members(json) {
                guard keys.insert(key).inserted else { throw JSONValues.duplicate(key) }
                try member(key).add(json: value, at: place, datePatterns)
            }
        default:
            if firstLiteral == nil {
                firstLiteral = Tally.Miss(place: place, shown: json.shown, precedingMatchCount: 0)
            }
            scalars.add(json, at: place, datePatterns: [])
        }
    }

    private func add(string: Bytes, at place: Place, _ datePatterns: [DatePattern]) {
        let bytes = string.withoutBlanks
        guard !bytes.isEmpty else { return hasBlankStrings = true }
        scalars.add(bytes, at: place, datePatterns: datePatterns)
    }
}
