internal import Foundation
internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import NIOCore

/// Translates a predicate into what the node's scans accept: a condition with parameters, and a batch of keys.
struct ScanFilter {
    private(set) var selection: SQLRowSelection = SQLRowSelection()
    /// Whether the selection has only rows for which the predicate is true.
    private(set) var isComplete: Bool = true

    private let schema: ArrowSchema
    /// A longer list of numbers becomes their range if it has no large gap, unless its column can be searched.
    private let scattered: (countMax: Int, searchable: [Int])?

    /// Fewer keys of one column are part of the condition.
    private static let batchedKeyCountMin: Int = 65
    /// The batch of keys must fit into a ticket.
    private static let keyByteCountMax: Int = 16 << 20
    /// Both leave room for the bounds of an `OrderedRanges` range.
    private static let textByteCountMax: Int = QueryLimits.textByteCountMax - 4096
    private static let parameterByteCountMax: Int = QueryLimits.parameterByteCountMax / 8

    /// - Parameter key: the positions of the primary key's columns; empty if the scan can't take a batch of keys.
    init(
        _ predicate: ScanPredicate, schema: ArrowSchema, key: [Int],
        scattered: (countMax: Int, searchable: [Int])? = nil
    ) {
        (self.schema, self.scattered) = (schema, scattered)
        var conjuncts: [ScanPredicate] = predicate.conjuncts
        if let (position, keys) = keys(among: conjuncts, key, fixed: predicate.fixedValues),
            case .oneOf(let columns, let values) = conjuncts[position],
            let stream = try? keys.stream(), stream.readableBytes <= Self.keyByteCountMax
        {
            selection.keys = Data(stream.readableBytesView)
            // If the node prefers a scan to so many lookups, these bounds limit it.
            conjuncts[position] = .all(
                columns.indices.map { range(of: Self.values(values, $0, of: columns), columns[$0]) }
            )
            isComplete = false
        }
        var (seen, byteCount): (Set<[ExactText]>, Int) = ([], 0)
        for conjunct in conjuncts.flatMap(\.conjuncts) {
            guard let part = condition(conjunct), let text = part.condition,
                seen.insert([text.exact] + part.parameters.map(\.exact)).inserted
            else { continue }
            let size: Int = part.parameters.reduce(0) { $0 + $1.utf8.count }
            guard byteCount + size <= Self.parameterByteCountMax,
                (selection.condition?.utf8.count ?? 0) + text.utf8.count <= Self.textByteCountMax
            else {
                isComplete = false
                continue
            }
            byteCount += size
            selection.add(part)
        }
    }

    private func column(_ position: Int) -> ScanColumn? {
        schema.fields.indices.contains(position) ? ScanColumn(schema.fields[position]) : nil
    }

    private static func values(_ tuples: [ScanValue], _ member: Int, of columns: [Int])
        -> [ScanValue]
    {
        stride(from: member, to: tuples.count, by: columns.count).map { tuples[$0] }
    }

    // MARK: Keys

    /// The shortest list that determines whole keys, if it is too long for a condition or has several columns.
    private func keys(among conjuncts: [ScanPredicate], _ key: [Int], fixed: [Int: ScanValue])
        -> (position: Int, keys: ArrowRecordBatch)?
    {
        var best: (position: Int, columns: [Int], values: [ScanValue], count: Int)?
        for case (let position, .oneOf(let columns, let values)) in conjuncts.enumerated()
        where columns.contains(where: key.contains)
            && key.allSatisfy({ columns.contains($0) || fixed[$0] != nil })
            && values.count / columns.count < best?.count ?? .max
        {
            best = (position, columns, values, values.count / columns.count)
        }
        guard let best, best.count >= (best.columns.count == 1 ? Self.batchedKeyCountMin : 2),
            case let members = key.compactMap(column), members.count == key.count
        else { return nil }
        let places: [Int?] = key.map(best.columns.firstIndex(of:))
        var rows = ArrowRecordBatchBuilder(schema: schema.select(key))
        for start in stride(from: 0, to: best.values.count, by: best.columns.count) {
            let stored: [ArrowValue] = key.indices.compactMap { member in
                (places[member].map { best.values[start + $0] } ?? fixed[key[member]])
                    .flatMap(members[member].stored)
            }
            guard stored.count == key.count else { return nil }
            guard !stored.contains(.null) else { continue }
            for member in key.indices { rows.columns[member].append(stored[member]) }
        }
        return (try? rows.makeBatch()).map { (best.position, $0) }
    }

    // MARK: Conditions

    /// Nil if the predicate excludes nothing that a condition can express.
    private mutating func condition(_ predicate: ScanPredicate) -> SQLRowSelection? {
        switch predicate {
        case .all(let parts):
            let known: [SQLRowSelection] = parts.compactMap { condition($0) }
            return known.isEmpty ? nil : SQLRowSelection(joining: known, by: "and")
        case .any(let parts):
            let known: [SQLRowSelection] = parts.compactMap { condition($0) }
            return known.count == parts.count ? SQLRowSelection(joining: known, by: "or") : nil
        case .oneOf(_, let values) where values.isEmpty: return SQLRowSelection(condition: "false")
        case .oneOf(let columns, let values) where columns.count > 1:
            if values.count > columns.count { isComplete = false }
            return condition(
                .all(
                    columns.indices.map {
                        .oneOf([columns[$0]], Self.values(values, $0, of: columns))
                    }))
        case .oneOf(let columns, let values):
            if !skipsNothing(values, columns[0]), let list = list(values, columns[0]) {
                return list
            }
            isComplete = false
            return condition(range(of: values, columns[0]))
        case .compare(let position, let sign, let value):
            if let comparison = column(position)?.comparison(sign, value) { return comparison }
        case .isNull(let position, let isNull):
            if let name = column(position)?.field.name.sqlName {
                return SQLRowSelection(condition: "\(name) is \(isNull ? "" : "not ")null")
            }
        case .unknown: break
        }
        isComplete = false
        return nil
    }

    /// Whether so many values are spread so evenly that every batch within their range has one.
    private func skipsNothing(_ values: [ScanValue], _ position: Int) -> Bool {
        guard let scattered, values.count > scattered.countMax,
            !scattered.searchable.contains(position)
        else { return false }
        let numbers: [Double] = values.compactMap {
            if case .number(let number, 0) = $0 {
                Int64(exactly: number).map(Double.init)
            } else {
                nil
            }
        }.sorted()
        guard numbers.count == values.count else { return false }
        let gapMax: Double =
            (numbers[numbers.count - 1] - numbers[0]) / Double(scattered.countMax) * 8
        return zip(numbers, numbers.dropFirst()).allSatisfy { $1 - $0 <= gapMax }
    }

    private func list(_ values: [ScanValue], _ position: Int) -> SQLRowSelection? {
        let distinct: Set<ScanValue> = Set(values)
        guard let column = column(position), distinct.count <= QueryLimits.listItemCountMax else {
            return nil
        }
        let parameters: [String] = distinct.sorted { $0.precedes($1) == true }
            .compactMap(column.parameter)
        guard parameters.count == distinct.count else { return nil }
        let marks: String = parameters.map { _ in "?" }.joined(separator: ",")
        return SQLRowSelection(
            condition: "\(column.field.name.sqlName) \(marks == "?" ? "= ?" : "in (\(marks))")",
            parameters: parameters)
    }

    private func range(of values: [ScanValue], _ column: Int) -> ScanPredicate {
        guard let first = values.first, values.allSatisfy({ first.precedes($0) != nil }),
            let least = values.min(by: { $0.precedes($1) == true }),
            let greatest = values.max(by: { $0.precedes($1) == true })
        else { return .unknown }
        return .all([
            .compare(column, .greaterOrEqual, least), .compare(column, .lessOrEqual, greatest),
        ])
    }
}

extension ScanColumn {
    /// Nil if a condition can't express the comparison.
    func comparison(_ sign: ScanPredicate.Sign, _ value: ScanValue) -> SQLRowSelection? {
        let (sign, value): (ScanPredicate.Sign, ScanValue) = aligned(sign, value)
        guard isOrdered || sign == .equal, let parameter = parameter(value) else { return nil }
        return SQLRowSelection(
            condition: "\(field.name.sqlName) \(sign.rawValue) ?", parameters: [parameter])
    }
}

extension SQLRowSelection {
    init(joining parts: [SQLRowSelection], by word: String) {
        let text: String = parts.compactMap(\.condition).joined(separator: " \(word) ")
        self.init(
            condition: parts.count == 1 ? text : "(\(text))",
            parameters: parts.flatMap(\.parameters))
    }

    /// Narrows the selection by another one's condition.
    mutating func add(_ other: SQLRowSelection) {
        guard let text = other.condition else { return }
        condition = condition.map { "\($0) and \(text)" } ?? text
        parameters += other.parameters
    }
}
