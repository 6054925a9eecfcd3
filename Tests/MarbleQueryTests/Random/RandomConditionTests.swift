import MarbleArrow
import MarbleQuery
import TestTier
import Testing

@Suite struct RandomConditionTests {
    private struct Sample {
        let columns: [RandomColumn]
        let batch: ArrowRecordBatch
        let rows: [[Reference]]
    }

    /// A part of a batch, so that its rows begin anywhere in the memory.
    private func sample(_ random: inout SeededGenerator) throws -> Sample {
        let columns = (0..<Int.random(in: 1...8, using: &random)).map { index in
            RandomColumn(
                name: "c\(index)", type: RandomColumn.types.randomElement(using: &random) ?? .int8)
        }
        let rowCount = [1, 7, 64, 100, 200].randomElement(using: &random) ?? 1
        let hasNulls = columns.map { _ in Int.random(in: 0..<3, using: &random) > 0 }
        let whole = try QueryFixtures.batch(
            zip(columns, hasNulls).map { column, hasNulls in
                var values: [ArrowValue] = []
                while values.count < rowCount {
                    let value = column.value(&random)
                    if hasNulls || value != .null { values.append(value) }
                }
                return (column.name, column.type, values)
            })
        let start = Int.random(in: 0..<rowCount, using: &random)
        let batch = whole.slice(
            offset: start, length: Int.random(in: 0...(rowCount - start), using: &random))
        let rows = (0..<batch.rowCount).map { row in
            zip(columns, batch.columns).map { Reference($1.value(at: row), $0.type) }
        }
        return Sample(columns: columns, batch: batch, rows: rows)
    }

    @Test(arguments: seeds(200))
    func `conditions give what asking each row gives`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let sample = try sample(&random)
        let names = sample.columns.map(\.name)
        for _ in 0..<20 {
            let random2 = RandomCondition.random(
                sample.columns, depth: Int.random(in: 0...3, using: &random), &random)
            var parameters: [QueryParameter] = []
            let text = random2.text(names, &parameters, &random)
            let condition = try RowCondition(
                text, parameters: parameters, schema: sample.batch.schema)
            let selection = condition.select(in: sample.batch)
            let expected = sample.rows.indices.filter { random2.value(sample.rows[$0]) == true }
            #expect(selection.rows == expected, "\(text) \(parameters)")
            #expect(selection.count == expected.count)
            try expectNoneExcluded(condition, expected, sample, &random, text)
        }
    }

    /// What is known of values and keys must leave no row out that matches.
    private func expectNoneExcluded(
        _ condition: RowCondition, _ matching: [Int], _ sample: Sample,
        _ random: inout SeededGenerator, _ text: String
    ) throws {
        let batch = sample.batch
        let start = Int.random(in: 0...batch.rowCount, using: &random)
        let end = Int.random(in: start...batch.rowCount, using: &random)
        let part = batch.slice(offset: start, length: end - start)
        let statistics = part.columns.map { column in
            Int.random(in: 0..<9, using: &random) == 0 ? nil : ColumnStatistics(of: column)
        }
        if !condition.mayMatch(statistics) {
            #expect(!matching.contains { start..<end ~= $0 }, "\(text): \(statistics)")
        }
        let keyColumns = batch.columns.indices.filter { batch.columns[$0].type.isOrdered }
            .shuffled(using: &random).prefix(Int.random(in: 1...3, using: &random))
        let bounds = condition.keyBounds(Array(keyColumns))
        for row in matching where !keyColumns.contains(where: { batch.columns[$0].isNull(row) }) {
            var key: [UInt8] = []
            for column in keyColumns { batch.columns[column].appendKeyBytes(row, to: &key) }
            #expect(bounds.contains(key), "\(text): \(key) in \(bounds) of \(keyColumns)")
        }
    }
}

extension KeyBounds {
    /// Whether a row may have a key.
    func contains(_ key: [UInt8]) -> Bool {
        if key.lexicographicallyPrecedes(lower) { return false }
        if let upper {
            if upper.lexicographicallyPrecedes(key) || !includesUpper && upper == key {
                return false
            }
        }
        return points?.contains(key) ?? true
    }
}
