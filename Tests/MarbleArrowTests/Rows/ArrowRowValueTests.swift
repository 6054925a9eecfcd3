import Foundation
import MarbleArrow
import Testing

/// Swift's and Foundation's common types in rows: which columns they get, and what comes back.
@Suite struct ArrowRowValueTests {
    struct Box<Value: Codable & Equatable>: Codable, Equatable {
        var value: Value
    }

    enum Level: Int, Codable, CaseIterable {
        case low = 1
        case high = 7
    }

    /// The column that is inferred for a value has the type, and gives the value back.
    private func check<Value: Codable & Equatable>(
        _ values: [Value], _ type: ArrowType, _ first: ArrowValue, nullable: Bool = false,
        location: SourceLocation = #_sourceLocation
    ) throws {
        let rows = values.map { Box(value: $0) }
        let batch = try ArrowIPC.roundTrip(ArrowRowEncoder().encode(rows))
        #expect(
            batch.schema == ArrowSchema([ArrowField("value", type, nullable: nullable)]),
            sourceLocation: location)
        #expect(batch.columns[0].value(at: 0) == first, sourceLocation: location)
        #expect(
            try ArrowRowDecoder().decode(Box<Value>.self, from: batch) == rows,
            sourceLocation: location)
    }

    @Test func `each common type has its column, and comes back`() throws {
        let amounts = ["1234.5", "-0.000000000000000001", "0", "99999999999999999999"]
        let decimal = ArrowType.decimal128(precision: 38, scale: 18)
        try check(
            amounts.compactMap { Decimal(string: $0) }, decimal,
            .decimal(ArrowInt256(1_234_500_000_000_000_000_000)))
        let address = try #require(URL(string: "https://example.com/a%20b?c=d#e"))
        try check([address], .utf8, .text("https://example.com/a%20b?c=d#e"))
        try check(
            [.milliseconds(-1500), .zero, .nanoseconds(1), Duration.seconds(9_000_000_000)],
            .duration(.nanosecond), .int(-1_500_000_000))
        try check([Level.high, .low], .int64, .int(7))
        try check(
            [Date(timeIntervalSince1970: 1.5)], .timestamp(.microsecond, timezone: "UTC"),
            .int(1_500_000))
        try check(
            [Int128(10) * Int128(Int64.max), -5], .decimal128(precision: 38, scale: 0),
            .decimal(ArrowInt256(Int128(Int64.max) * 10)))
        try check([Float16(1.5)], .float32, .double(1.5))
        try check([Set([5])], .list(of: .int64, nullable: false), .list([.int(5)]))
        try check(
            [[3: "c"], [:], [-1: "x"]],
            .map(
                entries: ArrowField(
                    "entries",
                    .struct([
                        ArrowField("key", .int64, nullable: false),
                        ArrowField("value", .utf8, nullable: false),
                    ]), nullable: false), keysSorted: false),
            .map([ArrowValue.Entry(key: .int(3), value: .text("c"))]))
    }

    @Test func `optionals of every depth may be null`() throws {
        try check(
            [Decimal?(1), nil], .decimal128(precision: 38, scale: 18),
            .decimal(ArrowInt256(1_000_000_000_000_000_000)), nullable: true)
        try check([Int??.some(.some(5)), nil], .int64, .int(5), nullable: true)
        try check(
            [[[1, nil], nil], nil] as [[[Int?]?]?], .list(of: .list(of: .int64)),
            .list([.list([.int(1), .null]), .null]), nullable: true)
    }

    private func encode<Value: Codable & Equatable>(
        _ value: Value, _ type: ArrowType
    ) throws(ArrowError) -> ArrowValue {
        let schema = ArrowSchema([ArrowField("value", type)])
        let batch = try ArrowRowEncoder(schema: schema).encode([Box(value: value)])
        let read = try ArrowRowDecoder().decode(Box<Value>.self, from: batch)
        #expect(read == [Box(value: value)])
        return batch.columns[0].value(at: 0)
    }

    @Test func `a given schema may have another column for a type`() throws {
        let key = UUID()
        let bytes = withUnsafeBytes(of: key.uuid) { [UInt8]($0) }
        #expect(try encode(key, .fixedSizeBinary(byteWidth: 16)) == .bytes(bytes))
        #expect(try encode(key, .largeUtf8) == .text(key.uuidString))
        let price = try #require(Decimal(string: "-12.5"))
        #expect(
            try encode(price, .decimal32(precision: 5, scale: 2)) == .decimal(ArrowInt256(-1250)))
        #expect(try encode(price * 2, .int16) == .int(-25))
        #expect(try encode(price, .decimal256(precision: 76, scale: 40)) != .null)
        #expect(
            try encode(price, .dictionary(of: .decimal64(precision: 9, scale: 1), index: .int8))
                == .decimal(ArrowInt256(-125)))
        #expect(try encode(Duration.seconds(90), .duration(.second)) == .int(90))
        #expect(
            try encode(Date(timeIntervalSince1970: 86_400), .dictionary(of: .date32, index: .int8))
                == .int(1))
    }

    private enum Shape: Codable, Equatable {
        case circle(radius: Double)
        case named(String)
        case nothing
    }

    @Test func `an enum whose cases have values goes to a struct with a field for each`() throws {
        let shapes = ArrowType.struct([
            ArrowField("circle", .struct([ArrowField("radius", .float64)])),
            ArrowField("named", .struct([ArrowField("_0", .utf8)])),
            ArrowField("nothing", .struct([])),
        ])
        #expect(
            try encode(Shape.circle(radius: 2), shapes)
                == .structure([.structure([.double(2)]), .null, .null]))
        #expect(
            try encode(Shape.named("x"), shapes)
                == .structure([.null, .structure([.text("x")]), .null]))
        #expect(try encode(Shape.nothing, shapes) == .structure([.null, .null, .structure([])]))
    }

    private enum Unlisted: String, Codable {
        case one
    }

    @Test func `a type without a column of its own is named with its property`() {
        func message<Value: Codable & Equatable>(_ type: Value.Type) -> String {
            let error = #expect(throws: ArrowError.self) {
                try ArrowSchema(inferredFrom: Box<Value>.self)
            }
            #expect(error?.code == .unsupportedType)
            return error?.message ?? ""
        }
        #expect(
            message(Unlisted.self).contains(
                "\"value\", a Unlisted: its cases are unknown: make it CaseIterable"))
        #expect(message(Shape.self).contains("\"value\", a Shape: its structure depends"))
        #expect(message([Unlisted: Int].self).contains("\"value\""))
    }

    @Test func `a value that its column can't hold is named with column and row`() throws {
        func message<Value: Codable & Equatable>(_ value: Value, _ type: ArrowType) -> String {
            let schema = ArrowSchema([ArrowField("value", type)])
            let error = #expect(throws: ArrowError.self) {
                try ArrowRowEncoder(schema: schema).encode([Box(value: value)])
            }
            #expect(error?.message.contains("\"value\" in row 0: ") == true)
            return error?.message ?? ""
        }
        let third = Decimal(1) / 3
        #expect(message(third, .decimal128(precision: 9, scale: 2)).contains("0.333"))
        #expect(message(Decimal(1000), .decimal32(precision: 3, scale: 0)).contains("1000"))
        #expect(
            message(Decimal(1), .utf8).contains("is a Decimal, which a column of string can't hold")
        )
        #expect(message(Decimal.nan, .decimal128(precision: 9, scale: 2)).contains("NaN"))
        #expect(message(Duration.seconds(Int64.max), .duration(.nanosecond)).contains("outside"))
        #expect(message(Date(), .utf8).contains("is a Date"))
        #expect(message(UUID(), .fixedSizeBinary(byteWidth: 8)).contains("fixed_size_binary"))
    }

    @Test func `a column's value that isn't of the type is named with column and row`() throws {
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("value", .utf8)]))
        rows.columns[0].append("not a key")
        let batch = rows.finish()
        let error = #expect(throws: ArrowError.self) {
            try ArrowRowDecoder().decode(Box<UUID>.self, from: batch)
        }
        #expect(error?.message == "column \"value\" in row 0: \"not a key\" is not a valid UUID")
    }
}
