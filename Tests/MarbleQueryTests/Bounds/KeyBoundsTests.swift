import MarbleArrow
import MarbleQuery
import Testing

@Suite struct KeyBoundsTests {
    private let schema = ArrowSchema([
        ArrowField("symbol", .utf8), ArrowField("id", .uint8), ArrowField("price", .float32),
        ArrowField("code", .fixedSizeBinary(byteWidth: 2)),
    ])

    private func bounds(_ condition: String, _ columns: [Int]) throws -> KeyBounds {
        try RowCondition(condition, schema: schema).keyBounds(columns)
    }

    @Test func `a key that is equal to something is the only one`() throws {
        let one = try bounds("id = 5 and symbol = 'A' and price > 3", [0, 1])
        #expect(one.points == [[65, 0, 0, 5]])
        #expect(one.lower == [65, 0, 0, 5] && one.upper == [65, 0, 0, 5] && one.includesUpper)
        #expect(try bounds("symbol = 'A' and id = 5", [1, 0]).points == [[5, 65, 0, 0]])
        #expect(try bounds("price = 0", [2]).points == [[0x7F, 255, 255, 255], [0x80, 0, 0, 0]])
    }

    @Test func `lists give one key for each of their values`() throws {
        #expect(try bounds("id in (7, 5, 5, 300, 1.5)", [1]).points == [[5], [7]])
        #expect(try bounds("id = 5 or id = 7 or id in (9)", [1]).points == [[5], [7], [9]])
        #expect(
            try bounds("id in (5, 7) and symbol in ('B', 'A')", [0, 1]).points
                == [[65, 0, 0, 5], [65, 0, 0, 7], [66, 0, 0, 5], [66, 0, 0, 7]])
        #expect(
            try bounds("(id = 5 and symbol = 'A') or (id = 7 and symbol = 'A')", [0, 1]).points
                == [[65, 0, 0, 5], [65, 0, 0, 7]])
        #expect(
            try bounds("id in (1, 3, 5) and id > 1 and id in (0, 3, 5, 9)", [1]).points == [
                [3], [5],
            ])
        let many = (0..<2000).map { "'\($0)'" }.joined(separator: ", ")
        #expect(try bounds("symbol in (\(many))", [0]).points?.count == 2000)
        let ids = (0..<40).map { "\($0)" }.joined(separator: ", ")
        let range = try bounds("symbol in (\(many)) and id in (\(ids))", [0, 1])
        #expect(range.points == nil)
        #expect(range.lower.starts(with: [48, 0, 0]))
        #expect(range.upper?.starts(with: [57, 57, 57, 0]) == true)
    }

    @Test func `ranges give bounds behind the columns that are known`() throws {
        let open = try bounds("id > 5", [1, 0])
        #expect(open == KeyBounds(lower: [6], upper: nil, includesUpper: false, points: nil))
        let closed = try bounds("id >= 5 and id < 9 and price > 1", [1, 0])
        #expect(closed == KeyBounds(lower: [5], upper: [9], includesUpper: false, points: nil))
        let second = try bounds("symbol = 'A' and id between 5 and 7", [0, 1])
        #expect(second.lower == [65, 0, 0, 5] && second.upper == [65, 0, 0, 8])
        let first = try bounds("symbol = 'A'", [0, 1])
        #expect(first.lower == [65, 0, 0] && first.upper == [65, 0, 1])
        let prefix = try bounds("symbol like 'ab%'", [0])
        #expect(prefix.lower == [97, 98, 0, 0] && prefix.upper == [97, 99, 0, 0])
        #expect(try bounds("not (id <= 5)", [1]).lower == [6])
        #expect(try bounds("code < x'01'", [3]).upper == [1])
        #expect(try bounds("code > x'0102ff'", [3]).lower == [1, 3])
    }

    @Test func `conditions that say nothing of the key give no bounds`() throws {
        let none = KeyBounds(lower: [], upper: nil, includesUpper: false, points: nil)
        for condition in [
            "price > 1", "id <> 5", "id > 5 or price > 1", "(id > 5) is not true", "true",
        ] {
            #expect(try bounds(condition, [1]) == none, "\(condition)")
        }
        #expect(try bounds("id > 5", []) == none)
        // Keys have not-a-number with a minus sign before all other floats.
        #expect(try bounds("price > 1", [2]) == none)
        #expect(try bounds("price < 1", [2]).upper == [0xBF, 0x80])
    }

    @Test func `conditions that can't be true give no keys`() throws {
        for condition in [
            "id = 5 and id = 6", "id = 1.5", "id > 255", "code = x'01'", "null", "id < 0",
        ] {
            let bounds = try bounds(condition, [1, 3])
            #expect(bounds.points == [], "\(condition)")
            #expect(bounds.lower == [] && bounds.upper == [] && !bounds.includesUpper)
        }
    }
}
