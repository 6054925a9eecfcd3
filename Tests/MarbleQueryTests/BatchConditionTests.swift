import Foundation
import MarbleArrow
import MarbleQuery
import Testing

/// Conditions on batches in memory, as programs write them.
@Suite struct BatchConditionTests {
    private let trades: ArrowRecordBatch

    init() throws {
        trades = try ArrowRecordBatch([
            "id": [1, 2, 3, 4], "name": ["ABC", "DEF", nil, "AXE"], "price": [99.5, 120, 150, nil],
            "at": (0..<4).map { Date(timeIntervalSince1970: Double($0)) },
        ])
    }

    private func ids(
        where condition: String, _ parameters: [any Encodable & Sendable] = []
    ) throws -> [Int] {
        try trades.filter(where: condition, parameters).values("id")
    }

    @Test func `a large floating-point parameter is compared by its exact value`() throws {
        let numbers = try ArrowRecordBatch(["n": [UInt64(1) << 63, (1 << 63) + 2048]])
        #expect(try numbers.filter(where: "n = ?", [0x1p63]).rowCount == 1)
        #expect(try numbers.filter(where: "n >= ?", [0x1p63]).rowCount == 2)
    }

    @Test func `rows are kept for which a condition is true`() throws {
        #expect(try ids(where: "price > ? and name like 'D%'", [100]) == [2])
        #expect(try ids(where: "not price > 100") == [1])
        #expect(
            try ids(where: "at >= $1 and name = $2", [Date(timeIntervalSince1970: 2), "AXE"]) == [4]
        )
        #expect(try ids(where: "id in (?, ?)", [UInt64(3), 1.0]) == [1, 3])
        #expect(try ids(where: "name = ?", [String?.none]) == [])
        #expect(try trades.filter(where: "1 = 1") == trades)
        #expect(try trades.filter(where: "id > 9").schema == trades.schema)
    }

    @Test func `rows beyond a word of bits are found, in slices too`() throws {
        let numbers = try ArrowRecordBatch(["n": Array(0..<1000)])
        let found: [Int] = try numbers.slice(offset: 3, length: 900)
            .filter(where: "n < 130 or n = 900").values("n")
        #expect(found == Array(3..<130) + [900])
    }

    @Test func `the values of dictionaries are compared, and stay in them`() throws {
        let schema = ArrowSchema([
            ArrowField("unused", .dictionary(of: .utf8)), ArrowField("n", .int64),
            ArrowField("City", .dictionary(of: .utf8)),
        ])
        var builder = ArrowRecordBatchBuilder(schema: schema)
        for (number, city) in ["Paris", "Rome", nil, "Paris"].enumerated() {
            builder.columns[0].append("x")
            builder.columns[1].append(number)
            if let city { builder.columns[2].append(city) } else { builder.columns[2].appendNull() }
        }
        let batch = try builder.makeBatch()
        let found = try batch.filter(where: "city like 'Par%' and n > 0")
        #expect(try found.values("n") == [3])
        #expect(found.schema == schema)
        #expect(try batch.filter(where: "city is null").values("n") == [2])
    }

    @Test func `an error names the place, or the parameter`() throws {
        func message(_ condition: String, _ parameters: [any Encodable & Sendable] = []) -> String {
            do {
                _ = try trades.filter(where: condition, parameters)
                return "none"
            } catch {
                return error.code == .invalidArgument ? error.message : "\(error)"
            }
        }
        #expect(
            message("id = 1 or prise > 5")
                == "where: character 11: there is no column \"prise\"; did you mean \"price\"?")
        #expect(
            message("id = ?", [1, [2]]).hasPrefix(
                "parameter 2 has the unsupported type Array<Int>; use"))
        #expect(message("id = ?").contains("there is no parameter 1"))
    }
}
