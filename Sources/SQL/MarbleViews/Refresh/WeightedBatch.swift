package import MarbleArrow
internal import MarbleQuery
internal import MarbleStore

/// Rows in memory, each with a weight. It selects, joins and cancels them without evaluating any expression.
package struct WeightedBatch: Sendable {
    package private(set) var fields: [ArrowField]
    private(set) var columns: [ArrowArray]
    var weights: [Int8]
    private var weightName: String

    /// - Parameter batch: its last column has the weights.
    package init(_ batch: ArrowRecordBatch) {
        guard let last = batch.columns.last, last.type == .int8 else {
            preconditionFailure("the rows of a refresh end with a weight")
        }
        (fields, columns) = (batch.schema.fields, Array(batch.columns.dropLast()))
        weightName = fields.removeLast().name
        weights = last.values.slice(offset: last.offset, count: last.length).withUnsafeBytes {
            Array($0.bindMemory(to: Int8.self))
        }
    }

    init(_ rows: ArrowRecordBatch, weight: Int8, named name: String = "marble_w") {
        (fields, columns, weightName) = (rows.schema.fields, rows.columns, name)
        weights = Array(repeating: weight, count: rows.rowCount)
    }

    package func batch() throws -> ArrowRecordBatch {
        let last = try ArrowArray(
            type: .int8, length: weights.count, validity: nil,
            buffers: [weights.withUnsafeBytes { ArrowBuffer(copying: $0) }])
        return try ArrowRecordBatch(
            schema: ArrowSchema(fields + [ArrowField(weightName, .int8)]), columns: columns + [last]
        )
    }

    var summary: ScratchTable.Summary {
        ScratchTable.Summary(
            rowCount: weights.count, insertedCount: weights.count { $0 > 0 },
            removedCount: weights.count { $0 < 0 },
            columnsWithNulls: Set(zip(fields, columns).filter { $1.nullCount > 0 }.map(\.0.name)))
    }

    /// Some columns under other names; nil if one is missing.
    func selecting(_ names: [String], as others: [String]) -> WeightedBatch? {
        let known = Dictionary(zip(fields.map(\.name.exact), 0...), uniquingKeysWith: min)
        let positions = names.compactMap { known[$0.exact] }
        guard positions.count == names.count else { return nil }
        var result = self
        result.fields = zip(positions, others).map {
            ArrowField($1, fields[$0].type, metadata: fields[$0].metadata)
        }
        (result.columns, result.weightName) = (positions.map { columns[$0] }, "marble_w")
        return result
    }

    func values() throws -> ArrowRecordBatch {
        try ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns)
    }

    mutating func add(_ column: ArrowArray, named names: [String], metadata: ArrowMetadata = [:]) {
        precondition(column.length == weights.count, "a column has a value for each row")
        fields += names.map { ArrowField($0, column.type, metadata: metadata) }
        columns += names.map { _ in column }
    }

    /// Keeps one row for each value of the first column.
    mutating func keepDistinct() throws {
        let firsts = DistinctRows.firstPositions(in: [columns[0]], rowCount: weights.count)
        try keep(firsts.indices.filter { firsts[$0] == $0 })
    }

    mutating func negate() { weights = weights.map(-) }

    /// - Parameter rows: ascending.
    mutating func keep(_ rows: [Int]) throws {
        guard rows.count < weights.count else { return }
        if !columns.isEmpty { columns = try values().take(rows: rows).columns }
        weights = rows.map { weights[$0] }
    }

    mutating func keep(weight: Int8) throws {
        try keep(weights.indices.filter { weights[$0] == weight })
    }

    /// Whether equal values have the same representation in these fields and in others.
    package static func areAlike(_ fields: [ArrowField], _ others: [ArrowField]) -> Bool {
        fields.elementsEqual(others) {
            $0.type == $1.type && $0.declaredType == $1.declaredType && !hasInterval($0)
        }
    }

    /// DuckDB drops the nanoseconds of an interval.
    private static func hasInterval(_ field: ArrowField) -> Bool {
        if case .interval = field.type {
            true
        } else {
            field.type.children.contains(where: hasInterval)
        }
    }

    /// The rows of several; nil unless their types are alike.
    static func union(_ all: [WeightedBatch]) throws -> WeightedBatch? {
        let parts = all.filter { !$0.weights.isEmpty }
        guard parts.count > 1 else { return parts.first ?? all.first }
        var result = parts[0]
        guard parts.allSatisfy({ areAlike($0.fields, result.fields) }) else { return nil }
        result.columns = try result.columns.indices.map { column in
            try .concatenate(parts.map { $0.columns[column] })
        }
        result.weights = parts.flatMap(\.weights)
        return result
    }

    /// Removes the rows that cancel each other. Returns false if only a query can, because DuckDB may change the bits of a NaN.
    mutating func cancel() throws -> Bool {
        guard weights.contains(1), weights.contains(-1) else { return true }
        guard !columns.contains(where: Self.hasNaN) else { return false }
        let firsts = DistinctRows.firstPositions(in: columns, rowCount: weights.count)
        var sums = [Int](repeating: 0, count: weights.count)
        for row in weights.indices { sums[Int(firsts[row])] += Int(weights[row]) }
        var kept: [Int] = []
        for row in weights.indices where sums[Int(firsts[row])] * Int(weights[row]) > 0 {
            sums[Int(firsts[row])] -= Int(weights[row])
            kept.append(row)
        }
        try keep(kept)
        return true
    }

    /// Drops each removed row whose key a new row has, because an upsert replaces it anyway.
    package mutating func dropOverwritten(keyCount: Int) throws {
        guard keyCount > 0, weights.contains(1), weights.contains(-1) else { return }
        let firsts = DistinctRows.firstPositions(
            in: Array(columns[..<keyCount]), rowCount: weights.count)
        var isWritten = [Bool](repeating: false, count: weights.count)
        for row in weights.indices where weights[row] > 0 { isWritten[Int(firsts[row])] = true }
        try keep(weights.indices.filter { weights[$0] > 0 || !isWritten[Int(firsts[$0])] })
    }

    private static func hasNaN(_ array: ArrowArray) -> Bool {
        guard [.float16, .float32, .float64].contains(array.type) else {
            return array.children.contains(where: hasNaN)
        }
        return (0..<array.length).contains { !array.isNull($0) && array.double(at: $0).isNaN }
    }
}
