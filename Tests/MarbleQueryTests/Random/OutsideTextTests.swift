import MarbleArrow
import MarbleQuery
import Testing

/// Any text must give a condition or an error, in little time.
@Suite struct OutsideTextTests {
    private static let words = [
        "a", "b", "t", "d", "n", "\"b\"", "and", "or", "not", "is", "null", "in", "between", "like",
        "ilike", "escape", "true", "false", "distinct", "from", "date", "timestamp", "time", "x",
        "(",
        ")", "(", ")", ",", ",", "=", "<", ">", "<=", "<>", "!=", "?", "$1", "$2", "'", "''",
        "'a%_'",
        "'2026-01-31'", "'12:00'", "1", "-", "+", ".5", "1e9", "1e-400", "9223372036854775808",
        "x'00'",
        "starts_with", "contains", ".", "\"", "é", "\u{0}", "\n", "--", "😀", "::", ";",
    ]
    private static let valid = [
        "a > 5 and b in ('x', 'it''s', ?) or not t is true",
        "d between date '2026-01-31' and timestamp '2026-02-01 12:00:00.5+02:00' or n is null",
        "b like 'a!%_b%' escape '!' and starts_with(b, 'x') and a = -1.5e3 and \"b\" <> $1",
        "(a = 1) is not distinct from (t = false) and a not in (1, 2.5, null)",
    ]

    private let batch: ArrowRecordBatch

    init() throws {
        batch = try QueryFixtures.batch([
            ("a", .int64, [.int(5), .null, .int(-1500)]),
            ("b", .utf8, [.text("a%_b"), .text(""), .null]),
            ("t", .bool, [.bool(true), .bool(false), .null]),
            ("d", .date32, [.int(20_484), .int(0), .null]),
            ("n", .float64, [.double(.nan), .double(0), .null]),
        ])
    }

    /// Returns whether the text is a condition with some number of parameters.
    @discardableResult private func run(_ text: String) -> Bool {
        let parameters: [QueryParameter] = [.text("x"), .number("1e99999")]
        var isCondition = false
        for count in 0...2 {
            let condition = try? RowCondition(
                text, parameters: Array(parameters.prefix(count)), schema: batch.schema)
            guard let condition else { continue }
            #expect(condition.select(in: batch).count <= 3)
            _ = condition.keyBounds([0, 1, 4])
            _ = condition.mayMatch(batch.columns.map { ColumnStatistics(of: $0) })
            isCondition = true
        }
        return isCondition
    }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `random and changed texts give a condition or an error`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var conditionCount = 0
        for _ in 0..<2000 {
            let words = (0..<Int.random(in: 0...12, using: &random)).map { _ in
                Self.words.randomElement(using: &random) ?? ""
            }
            run(words.joined(separator: Bool.random(using: &random) ? " " : ""))
            var bytes = Array((Self.valid.randomElement(using: &random) ?? "").utf8)
            for _ in 0..<Int.random(in: 1...4, using: &random) {
                let position = Int.random(in: 0..<bytes.count, using: &random)
                switch Int.random(in: 0..<3, using: &random) {
                case 0: bytes[position] = .random(in: 0...255, using: &random)
                case 1: bytes.remove(at: position)
                default:
                    let word = Self.words.randomElement(using: &random) ?? ""
                    bytes.insert(contentsOf: word.utf8, at: position)
                }
            }
            if run(String(decoding: bytes, as: UTF8.self)) { conditionCount += 1 }
        }
        #expect((20..<1000).contains(conditionCount))
    }

    @Test func `texts made to take long don't`() throws {
        let long = String(repeating: "a", count: 50_000)
        let texts = try QueryFixtures.column(.utf8, [.text(long), .text(long + "b")])
        let most = String(repeating: "a", count: 2000)
        for (pattern, expected) in [
            ("%\(most)b%", [1]), ("%\(most)_b", [1]), ("%\(most)_b%", [1]), ("%a_\(most)c%", []),
            (String(repeating: "%a", count: 2000) + "%b", [1]),
            (String(repeating: "%a_", count: 1300) + "%c", []),
        ] {
            #expect(try QueryFixtures.rows("x like ?", [.text(pattern)], in: texts) == expected)
        }
        let schema = texts.schema
        let uses = (0..<9999).map { _ in "$1" }.joined(separator: ", ")
        let error = try #require(QueryFixtures.error("x in (\(uses))", schema, [.text(long)]))
        #expect(error.message.contains("the parameters exceed 16777216 bytes"))
        let joined = (0..<5000).map { "x = '\($0 % 10)'" }.joined(separator: " or ")
        #expect(try QueryFixtures.rows(joined, in: texts) == [])
        let nested = (0..<99).reduce("x = 'a'") { text, _ in "(\(text)) is null" }
        #expect(try QueryFixtures.rows(nested, in: texts) == [])
        let same = (0..<99).reduce("x = 'a'") { text, _ in "(\(text)) = true" }
        #expect(try QueryFixtures.rows("(\(same)) is false", in: texts) == [0, 1])
        let distinct = (0..<99).reduce("x = 'a'") { text, _ in "(\(text)) is distinct from null" }
        #expect(try QueryFixtures.rows(distinct, in: texts) == [0, 1])
        let listed = (0..<99).reduce("x = 'a'") { text, _ in "(\(text)) in (true, false)" }
        #expect(try QueryFixtures.rows(listed, in: texts) == [0, 1])
    }
}
