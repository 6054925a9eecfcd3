import MarbleArrow
import MarbleQuery
import Testing

@Suite struct ConditionErrorTests {
    private let schema = ArrowSchema([
        ArrowField("price", .float64), ArrowField("symbol", .utf8), ArrowField("id", .int64),
        ArrowField("Id", .int64), ArrowField("is_open", .bool), ArrowField("day", .date32),
        ArrowField("at", .timestamp(.microsecond, timezone: nil)),
        ArrowField("tags", .list(of: .utf8)),
        ArrowField("hash", .fixedSizeBinary(byteWidth: 16)), ArrowField("in", .int8),
        ArrowField("took", .duration(.second)),
    ])

    private static let flaws: [(text: String, position: Int?, message: String)] = [
        ("", nil, "is empty"),
        ("prise > 5", 1, "there is no column \"prise\"; did you mean \"price\"?"),
        ("price > 5 and simbol = 'A'", 15, "did you mean \"symbol\"?"),
        ("\"PRICE\" > 5", 1, "did you mean \"price\"?"),
        ("ID = 5", 1, "may be \"id\" or \"Id\""),
        ("quantity > 5", 1, "there are: price, symbol, id"),
        ("price > ", 9, "unexpected end of the condition; a column or a value is missing"),
        ("price >> 5", 8, "> is unexpected here"),
        ("price == 5", 7, "write = to compare"),
        ("1 < price < 5", 11, "can't be chained"),
        ("price + 1 > 5", 7, "arithmetic is not supported"),
        ("price * 2 > 5", 7, "arithmetic is not supported"),
        ("price > 5;", 10, "semicolon"),
        ("price > 5 -- much", 11, "comments"),
        ("price > 5 && id = 1", 11, "use the keywords and, or and not"),
        ("symbol = \"A\"", 10, "there is no column \"A\"; use single quotes for strings"),
        ("symbol = 'A", 10, "this string is not terminated; close it with '"),
        ("symbol = “A”", 10, "U+201C"),
        ("'ä😀' = symbol and symbol = `A`", 28, "double quotes"),
        ("symbol = A.b", 11, "can't refer to struct fields"),
        ("symbol in 'A'", 11, "in takes a list"),
        ("symbol in ()", 12, "a column or a value is missing"),
        ("symbol in ('A' 'B')", 16, "close the list"),
        ("in = 5", 1, "write a column of that name in double quotes: \"in\""),
        ("price > '5x'", 9, "can't be compared with \"price\" (double); write a number"),
        ("symbol = 5", 10, "write a string in single quotes"),
        ("is_open = 1", 11, "write true or false"),
        ("id", 1, "\"id\" (int64) is not a boolean"),
        ("5 or is_open", 1, "is not a boolean"),
        ("day = '2026-02-30'", 7, "write a date such as"),
        ("day = '2026-01-31 12:00'", 7, "or timestamp '"),
        ("at > date '2026-13-01'", 6, "this is not a valid date"),
        ("at > timestamp '2026-01-01 25:00'", 6, "this is not a valid timestamp"),
        ("at > 1769817600", 6, "write a timestamp such as"),
        ("at > interval '1 day'", 6, "write a duration as a plain string"),
        ("took > 90", 8, "'90 s'"),
        ("tags = 'a'", 8, "it supports only is null"),
        ("tags = tags", 1, "can't be compared"),
        ("price > symbol", 1, "can't be compared with \"symbol\""),
        ("hash = x'0'", 8, "pairs of hexadecimal digits"),
        ("hash = '\\000'", 8, "write bytes such as x'00FF'"),
        ("symbol like price", 13, "must be a string in single quotes"),
        ("price like 'a%'", 1, "isn't a string"),
        ("symbol like 'a!' escape '!'", 13, "ends with its escape character"),
        ("symbol like 'a' escape 'ab'", 24, "escape requires exactly one character"),
        ("lower(symbol) = 'a'", 1, "there is no function lower; there are: starts_with, ends_with"),
        ("price > 5 )", 11, ") is unexpected here"),
        ("(price > 5", 11, "close the parenthesis"),
        ("price is nul", 10, "is must be followed by null, true, false"),
        ("price > ?", 9, "there is no parameter 1; 0 were given"),
        ("price > $0", 9, "write parameters as $1, $2"),
        ("price > 5a", 9, "this is not a valid number"),
        ("price::int > 5", 6, "convert types"),
        ("price between 1", 16, "between takes two values"),
    ]

    @Test(arguments: flaws)
    func `an error says what is wrong, and where`(
        _ text: String, _ position: Int?, _ message: String
    ) throws {
        let error = try #require(QueryFixtures.error(text, schema))
        #expect(error.position == position, "\(error)")
        #expect(error.message.contains(message), "\(error)")
    }

    @Test func `every parameter has its place, and every place its parameter`() throws {
        let one: [QueryParameter] = [.number("1")]
        #expect(QueryFixtures.error("id = ?", schema, one) == nil)
        #expect(QueryFixtures.error("id = $1 or id > $1", schema, one) == nil)
        #expect(QueryFixtures.error("id = ? or id = ?", schema, one)?.position == 16)
        let unused = try #require(QueryFixtures.error("id = 1", schema, one))
        #expect(unused.message.contains("parameter 1 of 1 isn't used"))
        let mixed = try #require(QueryFixtures.error("id = ? or id = $1", schema, one))
        #expect(mixed.message.contains("not both"))
        let wrong = try #require(QueryFixtures.error("id = ?", schema, [.number("1x")]))
        #expect(wrong.message.contains("parameter 1 is not a number"))
    }

    @Test func `what is too long or nested too deep is refused`() throws {
        func message(_ text: String) throws -> String {
            try #require(QueryFixtures.error(text, schema)).message
        }
        let deep = "nested more than 100 deep"
        for part in ["not ", "(", "not (", "(not "] {
            let text = String(repeating: part, count: 10_000)
            #expect(try message(text + "is_open").contains(deep))
            #expect(try message(text).contains(deep))
        }
        let nots = String(repeating: "not ", count: 100)
        #expect(QueryFixtures.error(nots + "is_open", schema) == nil)
        #expect(
            try message("symbol = '\(String(repeating: "x", count: 65_536))'").contains("65536"))
        let items = (0...10_000).map(String.init)
        #expect(
            QueryFixtures.error("id in (\(items.dropLast().joined(separator: ",")))", schema) == nil
        )
        #expect(
            try message("id in (\(items.joined(separator: ",")))").contains(
                "more than 10000 values"))
        #expect(
            try message("symbol like '\(String(repeating: "_", count: 4097))'")
                .contains("more than 4096 characters"))
    }
}
