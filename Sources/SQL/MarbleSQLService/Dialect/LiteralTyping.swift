internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Respells the literals that drivers put into statements, where DuckDB would read another value than PostgreSQL, or none.
///
/// The meaning of a string such as `'\x00ff'` or `'{1,2}'` depends on its type. Without a cast, `LiteralContexts` finds that.
struct LiteralTyping {
    let translator: StatementTranslator

    private var session: SQLSession { translator.session }

    /// The memory of a site together with its edit and its described type.
    private static let siteByteCount: Int = 1 << 10

    /// The sites of a client's statement, and the edits of its literals by the sites' indices.
    func edits(of text: String, of written: String) async throws -> (
        ValueSites, [Int: ValueSites.Edit]
    ) {
        let sites = try sites(in: text)
        return (sites, try await edits(of: sites, in: written))
    }

    /// The parameters, and the literals that may need an edit. Their memory is reserved as they are found.
    private func sites(in sql: String) throws -> ValueSites {
        let memory = StatementMemory.isFree(sql) ? nil : session.host.caller?.memory
        // A statement with sites keeps these tokens while the SQL service reads its own.
        var byteCount = 8 * sql.utf8.count
        let translation = try SQLTranslation(
            sql, from: session.caller.dialect, objects: SessionObjects(session))
        return try ValueSites(translation) { site in
            var isNeeded = site.isParameter || site.cast?.isOpenNumeric == true
            var ownByteCount = Self.siteByteCount
            if case .list(let items) = site.value {
                ownByteCount += TypedParameter.itemByteCount * items.count
            }
            if case .string(let text) = site.value {
                ownByteCount += 4 * text.utf8.count
                if let memory, text.utf8.first(where: { !$0.isSpace }) == UInt8(ascii: "{") {
                    // Only one array at a time is parsed.
                    let itemCount = TypedParameter.itemCount(inText: text.utf8)
                    if itemCount > 1000 {
                        try memory.holdNow(
                            TypedParameter.itemByteCount * itemCount, for: \.parameters)
                    }
                    ownByteCount += 64 * itemCount
                }
                isNeeded = isNeeded || site.cast?.name == "bytea" || Self.dependsOnType(text)
            }
            guard isNeeded else { return false }
            byteCount += ownByteCount
            try memory?.holdNow(byteCount, for: \.rewrite)
            return true
        }
    }

    private func edits(of sites: ValueSites, in written: String) async throws -> [Int: ValueSites
        .Edit]
    {
        var (edits, open) = ([Int: ValueSites.Edit](), [Int: String]())
        for (index, site) in sites.all.enumerated() {
            if let cast = site.cast, let edit = try Self.edit(of: site.value, castTo: cast) {
                edits[index] = edit
            } else if case .string(let text) = site.value,
                site.cast?.name == "bytea" || Self.dependsOnType(text)
            {
                let column = sites.columnType(ofDefault: site).flatMap { $0.type == nil ? nil : $0 }
                // Only the catalog knows what a named type stands for.
                let isNamed = site.cast.map {
                    $0.type == nil && $0.dimensionCount == 0
                        && SessionObjects(session).hasType($0.parts)
                }
                guard isNamed != true, let cast = site.cast ?? column else {
                    if !sites.isOption(site) { open[index] = text }
                    continue
                }
                let field = (0..<cast.dimensionCount).reduce(
                    (PostgresType(named: cast.name) ?? .text).field
                ) { item, _ in ArrowField("item", .list(item)) }
                try Self.array(text)?.checkCast(to: field)
                edits[index] = Self.respelled(text, as: field).map { .value($0) }
            }
        }
        guard !open.isEmpty else { return edits }
        let contexts = LiteralContexts(
            translator: translator, written: written, sites: sites, edits: edits)
        var types = Dictionary(try await contexts.types(of: open.keys.sorted())) { first, _ in first
        }
        let doubtful = open.filter { index, text in
            Self.hasTwoMeanings(text) && types[index].map { ValueKind($0) == .text } != false
        }
        for (index, field) in try await contexts.types(around: doubtful.keys.sorted()) {
            types[index] = field
        }
        for (index, field) in types.sorted(by: { $0.key < $1.key }) {
            try open[index].flatMap(Self.array)?.checkCast(to: field)
            guard let new = open[index].flatMap({ Self.respelled($0, as: field) }) else { continue }
            let type =
                ValueKind(field).isNested || ValueKind(field) == .bytes ? field.sqlTypeName : nil
            edits[index] = .value(type.map { "CAST(\(new) AS \($0))" } ?? new)
        }
        return edits
    }

    // MARK: Casts

    /// PostgreSQL's `numeric` keeps all digits.
    private static func edit(of value: ValueSite.Value, castTo cast: ValueSite.Cast) throws
        -> ValueSites.Edit?
    {
        guard cast.isOpenNumeric else { return nil }
        var (texts, list): ([String], String?) = ([], nil)
        switch value {
        case .string(let text) where cast.dimensionCount > 0:
            guard let array = array(text) else { return nil }
            list = literal(array) {
                texts.append($0)
                return $0.sqlText
            }
        case .string(let text), .number(let text): texts = [text]
        case .list(let items): texts = items
        case .parameter: break
        }
        guard let name = try decimal(for: texts) ?? list.map({ _ in cast.name })
        else { return nil }
        return list.map {
            .cast("CAST(\($0) AS \(name)\(String(repeating: "[]", count: cast.dimensionCount)))")
        } ?? .typeName(name)
    }

    /// Nil unless the texts are finite numbers.
    private static func decimal(for texts: [String]) throws -> String? {
        let numbers = texts.compactMap { text in
            Array(text.utf8).withUnsafeBytes { try? NumericValue($0, format: .text) }
        }
        guard !texts.isEmpty, numbers.count == texts.count,
            let (precision, scale) = NumericValue.digits(of: numbers)
        else { return nil }
        guard precision > 38 else { return "DECIMAL(\(max(precision, 19)), \(scale))" }
        guard scale == 0 else { throw WireError.tooManyDigits }
        return "BIGNUM"
    }

    // MARK: Strings

    /// Whether a string in a stored definition may need another spelling once a column has another type.
    static func mayChangeMeaning(of text: String, from old: ArrowField, to new: ArrowField) -> Bool
    {
        guard !TypeWidening.allows(old, new) else { return false }
        if ValueKind(old.leaf) == .bytes || ValueKind(new.leaf) == .bytes {
            if text.utf8.contains(0x5C) { return true }
        }
        return dependsOnType(text)
            && (respelled(text, as: new) ?? respelled(text, as: new.leaf)) != nil
    }

    /// Whether `respelled` may change it. This keeps ordinary strings from costing a description.
    private static func dependsOnType(_ text: String) -> Bool {
        let bytes = text.utf8
        switch bytes.first.map({ Unicode.Scalar($0) }) {
        case "{", "[": return array(text) != nil || bytes.contains(0x5C) && JSONSyntax.isValid(text)
        default:
            return date(text) != nil || interval(text) != nil
                || bytes.contains(0x5C) && blob(text) != nil
        }
    }

    /// Whether DuckDB may cast it to another value than PostgreSQL. Its casts of the other spellings fail.
    private static func hasTwoMeanings(_ text: String) -> Bool {
        date(text) != nil || text.utf8.starts(with: "\\x".utf8) && blob(text) != nil
    }

    /// An expression that DuckDB casts to the value that PostgreSQL reads; nil if the string can stay.
    private static func respelled(_ text: String, as field: ArrowField) -> String? {
        switch ValueKind(field) {
        case .bytes: return blob(text)?.sqlText
        case .date, .timestamp, .zonedTime: return date(text)?.sqlText
        case .interval: return interval(text)?.sqlText
        case .array, .document:
            guard field.item != nil, let array = array(text) else {
                return JSONSyntax.isValid(text) ? "CAST(\(text.sqlText) AS JSON)" : nil
            }
            return literal(array) { respelled($0, as: field.leaf) ?? $0.sqlText }
        default: return nil
        }
    }

    private static func array(_ text: String) -> ArrayValue? {
        Array(text.utf8).withUnsafeBytes { try? ArrayValue($0, format: .text, of: 0) }
    }

    private static func literal(_ value: ArrayValue, _ element: (String) -> String) -> String {
        switch value {
        case .null: "NULL"
        case .element(let bytes): element(String(decoding: bytes, as: UTF8.self))
        case .list(let items): "[\(items.map { literal($0, element) }.joined(separator: ", "))]"
        }
    }

    /// Nil unless `read` accepts the whole text.
    private static func reading<Value>(_ text: String, _ read: (inout ValueReader) throws -> Value)
        -> Value?
    {
        var text = text
        return text.withUTF8 {
            var reader = ValueReader(UnsafeRawBufferPointer($0))
            let value = try? read(&reader)
            return reader.isAtEnd ? value : nil
        }
    }

    /// DuckDB's `\x` applies to one byte.
    private static func blob(_ text: String) -> String? {
        reading(text) { reader in
            var decoded = ValueWriter()
            var escaped = ValueWriter()
            try reader.bytea(into: &decoded)
            decoded.withBytes { bytes in
                for index in bytes.indices {
                    escaped.write("\\x")
                    escaped.write(hexadecimal: bytes.part(index..<index + 1))
                }
            }
            return escaped.string
        }
    }

    /// DuckDB takes a final `BC` for a zone, and accepts an offset only directly after a time, with two digits for the hours.
    private static func date(_ text: String) -> String? {
        guard text.utf8.first?.isDigit == true,
            let value = reading(text, { try DateTimeText(&$0) }),
            case let isBC = ArrowCalendar.date(ofDay: value.day ?? 0).year <= 0,
            isBC
                || value.offset != nil
                    && (value.nanoseconds == nil || value.day == nil || hasLooseOffset(text))
        else { return nil }
        var new = ValueWriter()
        func writeTime(to time: inout ValueWriter) {
            if value.day != nil { time.write(isBC ? " (BC) " : " ") }
            time.write(clock: (value.nanoseconds ?? 0).magnitude, .nanosecond)
            guard let offset = value.offset else { return }
            time.write(offset < 0 ? "-" : "+")
            time.write(clock: offset.magnitude, .second)
        }
        if let day = value.day { new.write(day: day, time: writeTime) } else { writeTime(to: &new) }
        return String(new.string.dropLast(isBC ? " BC".count : 0))
    }

    private static func hasLooseOffset(_ text: String) -> Bool {
        let bytes = text.utf8
        guard let sign = bytes.lastIndex(where: { $0 == 0x2B || $0 == 0x2D }) else { return false }
        return bytes[..<sign].last?.isSpace == true
            || bytes[sign...].dropFirst().prefix(while: \.isDigit).count % 2 == 1
    }

    /// DuckDB lacks ISO 8601's intervals, and plus signs.
    private static func interval(_ text: String) -> String? {
        guard
            text.utf8.first == UInt8(ascii: "P")
                || text.utf8.dropFirst().contains(UInt8(ascii: "+"))
                    && reading(text, { try DateTimeText(&$0) }) == nil,
            let value = reading(text, { try IntervalText(&$0).interval() })
        else { return nil }
        return "\(value.months) months \(value.days) days \(value.nanoseconds / 1000) microseconds"
    }
}

extension WireError {
    static var tooManyDigits: WireError {
        WireError(.numericValueOutOfRange, "a decimal can have at most 38 digits; round the value")
    }
}
