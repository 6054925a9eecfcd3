import Testing

@testable import MarbleArrow

@Suite struct ArrowConversionTests {
    private func column(_ type: ArrowType, _ values: [ArrowValue]) -> ArrowArray {
        let builder = ArrowColumnBuilder(type)
        for value in values { builder.append(value) }
        return builder.finish()
    }

    /// Nil if the types have no conversion; throws if a value has none.
    private func convert(
        _ array: ArrowArray, to type: ArrowType, byteCountMax: Int = 1 << 20
    ) throws -> ArrowArray? {
        var budget = byteCountMax
        return try ArrowConversion(from: array.type, to: type)?.convert(
            array, name: "c", byteCountMax: &budget)
    }

    private func values(_ array: ArrowArray) -> [ArrowValue] {
        (0..<array.length).map { array.value(at: $0) }
    }

    // MARK: What becomes of values

    private static let point = ArrowType.struct([ArrowField("x", .int32), ArrowField("y", .utf8)])

    /// A value of one type, and what it is in the other.
    private func expect(
        _ type: ArrowType, _ value: ArrowValue, in wanted: ArrowType, is expected: ArrowValue
    ) throws {
        let converted = try convert(column(type, [.null, value]), to: wanted)
        #expect(converted.map(values) == [.null, expected], "\(type) \(value) as \(wanted)")
        #expect(converted?.type == wanted)
    }

    /// A value that would lose something.
    private func expect(_ type: ArrowType, _ value: ArrowValue, notIn wanted: ArrowType) {
        let error = #expect(throws: ArrowError.self, "\(type) \(value) as \(wanted)") {
            _ = try convert(column(type, [.null, value, value]), to: wanted)
        }
        #expect(error?.message.contains("column \"c\" is \(wanted): row 1 ") == true)
        #expect(error?.code == .invalidArgument)
    }

    private func decimal(_ value: Int128) -> ArrowValue {
        .decimal(ArrowInt256(value))
    }

    @Test func `integers and floats become each other where the number is the same`() throws {
        try expect(.int64, .int(-128), in: .int8, is: .int(-128))
        try expect(.int8, .int(7), in: .uint64, is: .uint(7))
        try expect(.float64, .double(3), in: .int32, is: .int(3))
        try expect(.float64, .double(-0x1p63), in: .int64, is: .int(.min))
        try expect(.float64, .double(0x1p63), in: .uint64, is: .uint(1 << 63))
        try expect(.int64, .int(1 << 53), in: .float64, is: .double(0x1p53))
        try expect(.uint64, .uint(1 << 63), in: .float32, is: .double(0x1p63))
        try expect(.float64, .double(0.5), in: .float16, is: .double(0.5))
        try expect(.float32, .double(.infinity), in: .float64, is: .double(.infinity))
        expect(.int64, .int(128), notIn: .int8)
        expect(.int8, .int(-1), notIn: .uint64)
        expect(.uint64, .uint(1 << 63), notIn: .int64)
        expect(.float64, .double(1.5), notIn: .int64)
        expect(.float64, .double(.nan), notIn: .int64)
        expect(.float64, .double(0x1p63), notIn: .int64)
        expect(.float64, .double(-0x1p64), notIn: .int64)
        expect(.float64, .double(.infinity), notIn: .uint64)
        expect(.int64, .int((1 << 53) + 1), notIn: .float64)
        expect(.int32, .int((1 << 24) + 1), notIn: .float32)
        expect(.float64, .double(0.1), notIn: .float32)
        expect(.float64, .double(1e6), notIn: .float16)
    }

    @Test func `decimals keep all digits`() throws {
        let wide = ArrowType.decimal128(precision: 38, scale: 0)
        let tenths = ArrowType.decimal128(precision: 38, scale: 1)
        try expect(wide, decimal(42), in: .int64, is: .int(42))
        try expect(.int16, .int(-5), in: .decimal32(precision: 9, scale: 2), is: decimal(-500))
        try expect(
            .decimal128(precision: 10, scale: 4), decimal(-15000),
            in: .decimal64(precision: 5, scale: 1), is: decimal(-15))
        let large = ArrowInt256(Int128.max / 100)
        try expect(
            wide, .decimal(large), in: .decimal256(precision: 76, scale: 30),
            is: .decimal(try #require(large.shifted(by: 30))))
        #expect(large.shifted(by: 30)?.shifted(by: -30) == large)
        #expect(large.negated.shifted(by: 30)?.shifted(by: -30) == large.negated)
        #expect(large.shifted(by: 60) == nil)
        expect(tenths, decimal(15), notIn: .int64)
        expect(wide, decimal(1 << 64), notIn: .int64)
        expect(.int64, .int(1000), notIn: .decimal32(precision: 3, scale: 0))
        expect(.int64, .int(-1000), notIn: .decimal32(precision: 3, scale: 0))
        let least = ArrowValue.decimal(ArrowInt256(high: .min, low: 0))
        expect(.decimal256(precision: 76, scale: 0), least, notIn: wide)
        expect(
            .decimal256(precision: 76, scale: 0), least, notIn: .decimal256(precision: 70, scale: 0)
        )
    }

    @Test func `decimals become the nearest float where it gives the same decimal back`() throws {
        func type(_ scale: Int) -> ArrowType { .decimal128(precision: 38, scale: scale) }
        try expect(type(1), decimal(15), in: .float64, is: .double(1.5))
        try expect(type(1), decimal(15), in: .float16, is: .double(1.5))
        try expect(type(2), decimal(-10), in: .float64, is: .double(-0.1))
        try expect(type(2), decimal(10), in: .float32, is: .double(Double(Float(0.1))))
        try expect(type(2), decimal(10), in: .float16, is: .double(0.0999755859375))
        try expect(type(0), decimal(1 << 100), in: .float64, is: .double(0x1p100))
        try expect(type(0), decimal(0), in: .float64, is: .double(0))
        try expect(type(38), decimal(1), in: .float64, is: .double(1e-38))
        try expect(
            type(14), decimal(999_999_999_999_999), in: .float64, is: .double(9.99999999999999))
        try expect(
            .decimal256(precision: 76, scale: 76), decimal(3), in: .float64, is: .double(3e-76))
        try expect(
            .decimal128(precision: 5, scale: -2), decimal(7), in: .float32, is: .double(700))
        // The nearest float has more digits than are seen at this scale: 0.1000000000000000055…
        try expect(type(18), decimal(100_000_000_000_000_006), in: .float64, is: .double(0.1))
        expect(type(18), decimal(100_000_000_000_000_007), notIn: .float64)
        expect(type(0), decimal((1 << 53) + 1), notIn: .float64)
        expect(type(1), decimal(167_772_171), notIn: .float32)
        expect(type(0), decimal(100_000), notIn: .float16)
        expect(
            .decimal256(precision: 76, scale: 0), .decimal(ArrowInt256.powerOfTen(75)),
            notIn: .float32)
    }

    @Test(arguments: 1...4)
    func `decimals of up to 15 digits always have a double, and it is the nearest one`(seed: UInt64)
        throws
    {
        var random = FixedRandom(state: seed)
        for _ in 0..<2000 {
            let digits = Int64.random(
                in: 0...(random.next() % 2 == 0 ? 999 : 999_999_999_999_999), using: &random)
            let scale = Int.random(in: 0...38, using: &random)
            try expect(
                .decimal128(precision: 38, scale: scale), decimal(Int128(digits)), in: .float64,
                is: .double(try #require(Double("\(digits)e-\(scale)"))))
        }
    }

    @Test func `fields whose names differ in their bytes alone keep their values`() throws {
        let (composed, decomposed) = ("caf\u{E9}", "cafe\u{301}")
        let wanted = ArrowType.struct([ArrowField(composed, .int8), ArrowField(decomposed, .int8)])
        let given = ArrowType.struct([ArrowField(decomposed, .int8), ArrowField(composed, .int8)])
        #expect(given != wanted && !given.matches(wanted))
        try expect(
            given, .structure([.int(2), .int(1)]), in: wanted, is: .structure([.int(1), .int(2)]))
        let schema = ArrowSchema(wanted.children)
        #expect([schema.index(of: composed), schema.index(of: decomposed)] == [0, 1])
    }

    @Test func `the first field of another extension type is found, nested ones included`() {
        func period(_ name: String, _ frequency: String) -> ArrowField {
            var field = ArrowField(name, .int64)
            field.extensionName = "pandas.period"
            field.extensionMetadata = "{\"freq\": \"\(frequency)\"}"
            return field
        }
        let plain = ArrowField("v", .int64)
        #expect(period("v", "M").extensionMismatch(with: period("v", "D")) != nil)
        #expect(period("v", "M").extensionMismatch(with: period("w", "M")) == nil)
        #expect(period("v", "M").extensionMismatch(with: plain) == nil)
        #expect(plain.extensionMismatch(with: period("v", "M")) == nil)
        func nested(_ fields: [ArrowField]) -> ArrowField {
            ArrowField("v", .list(.init("item", .struct(fields))))
        }
        let months = nested([period("a", "M"), period("b", "D")])
        #expect(
            months.extensionMismatch(with: nested([period("b", "D"), period("a", "M")])) == nil)
        let mismatch = months.extensionMismatch(with: nested([period("b", "M"), period("a", "M")]))
        #expect(mismatch?.field == period("b", "D"))
        #expect(mismatch?.other == period("b", "M"))
        var (uuid, other) = (ArrowField("v", .fixedSizeBinary(byteWidth: 16)), plain)
        uuid.extensionName = "arrow.uuid"
        other = uuid
        other.extensionMetadata = ""
        #expect(uuid.extensionMismatch(with: other) == nil)
        func agree(_ first: String, _ second: String) -> Bool {
            (uuid.extensionMetadata, other.extensionMetadata) = (first, second)
            return uuid.extensionMismatch(with: other) == nil
        }
        #expect(agree(#"{"a": [1, 2]}"#, #"{"a":[1,2]}"#) && agree("{}", ""))
        #expect(!agree(#"{"a":"\" b"}"#, #"{"a":"\"b"}"#) && !agree("a b", "ab"))
    }

    @Test func `text and binary become each other where the bytes are text`() throws {
        try expect(.utf8, .text("grüße"), in: .largeUtf8, is: .text("grüße"))
        try expect(.utf8View, .text("more than twelve"), in: .utf8, is: .text("more than twelve"))
        try expect(.largeBinary, .bytes([0xC3, 0xBC]), in: .utf8, is: .text("ü"))
        try expect(
            .binary, .bytes([1, 2]), in: .fixedSizeBinary(byteWidth: 2), is: .bytes([1, 2]))
        expect(.binary, .bytes([0xFF]), notIn: .utf8)
        expect(.utf8, .text("abc"), notIn: .fixedSizeBinary(byteWidth: 2))
    }

    @Test func `times become others where no part of a unit is cut off`() throws {
        let day: Int64 = 86_400_000_000_000
        let local = ArrowType.timestamp(.nanosecond, timezone: nil)
        let seconds = ArrowType.timestamp(.second, timezone: nil)
        try expect(.date64, .int(86_400_000), in: .date32, is: .int(1))
        try expect(.date32, .int(-1), in: local, is: .int(-day))
        try expect(local, .int(2 * day), in: .date64, is: .int(172_800_000))
        try expect(
            .timestamp(.nanosecond, timezone: "UTC"), .int(5000),
            in: .timestamp(.microsecond, timezone: "Europe/Berlin"), is: .int(5))
        try expect(
            .timestamp(.second, timezone: "UTC"), .int(5),
            in: .timestamp(.second, timezone: "Etc/UTC"), is: .int(5))
        try expect(.time64(.nanosecond), .int(1_000_000), in: .time32(.millisecond), is: .int(1))
        try expect(.duration(.second), .int(-3), in: .duration(.millisecond), is: .int(-3000))
        expect(local, .int(1), notIn: .timestamp(.microsecond, timezone: nil))
        expect(seconds, .int(1 << 62), notIn: local)
        expect(seconds, .int(1), notIn: .date32)
        expect(seconds, .int(1), notIn: .date64)
        expect(.time64(.nanosecond), .int(999), notIn: .time32(.second))
    }

    @Test func `lists, structs and maps become others by what they consist of`() throws {
        let ones: ArrowValue = .list([.int(1), .null])
        try expect(.list(of: .int64), ones, in: .largeList(of: .int8), is: ones)
        try expect(.fixedSizeList(of: .int64, size: 2), ones, in: .listView(of: .int8), is: ones)
        try expect(.listView(of: .int64), ones, in: .fixedSizeList(of: .int8, size: 2), is: ones)
        try expect(.list(of: .null), .list([.null]), in: .list(of: .int8), is: .list([.null]))
        expect(.list(of: .int8), .list([.int(1)]), notIn: .fixedSizeList(of: .int8, size: 2))
        expect(.list(of: .int64), .list([.int(1), .int(300)]), notIn: .list(of: .int8))

        let swapped = ArrowType.struct([ArrowField("y", .largeUtf8), ArrowField("x", .int64)])
        let pair: ArrowValue = .structure([.int(1), .text("a")])
        try expect(swapped, .structure([.text("a"), .int(1)]), in: Self.point, is: pair)
        let half = ArrowType.struct([ArrowField("y", .utf8)])
        try expect(
            half, .structure([.text("a")]), in: Self.point, is: .structure([.null, .text("a")]))

        let entries = ArrowType.struct([ArrowField("key", .utf8View), ArrowField("value", .int64)])
        let map: ArrowValue = .map([ArrowValue.Entry(key: .text("k"), value: .int(1))])
        let list: ArrowValue = .list([.structure([.text("k"), .int(1)])])
        try expect(
            .map(key: .largeUtf8, value: .int64), map, in: .map(key: .utf8, value: .int8), is: map)
        try expect(.largeList(of: entries), list, in: .map(key: .utf8, value: .int64), is: map)
        try expect(.map(key: .utf8, value: .int64), map, in: .list(of: entries), is: list)
        let keyless: ArrowValue = .list([.structure([.null, .int(1)])])
        expect(.list(of: entries), keyless, notIn: .map(key: .utf8, value: .int64))
    }

    @Test func `what stands for values becomes those values, and nothing but nulls anything`()
        throws
    {
        try expect(.dictionary(of: .largeUtf8), .text("a"), in: .utf8, is: .text("a"))
        try expect(.runEndEncoded(of: .int64), .int(3), in: .int8, is: .int(3))
        try expect(.int64, .int(3), in: .runEndEncoded(of: .int8), is: .int(3))
        try expect(.int64, .null, in: .null, is: .null)
        try expect(.null, .null, in: Self.point, is: .null)
        let union = ArrowType.union(ArrowUnionType(.dense, [ArrowField("a", .int8)]))
        try expect(union, .null, in: .null, is: .null)
        expect(union, .union(typeID: 0, .int(1)), notIn: .null)
        expect(.int64, .int(0), notIn: .null)
    }

    @Test func `the message shows the value`() throws {
        let error = #expect(throws: ArrowError.self) {
            _ = try convert(column(.int64, [.int(1), .int(3_000_000_000)]), to: .int32)
        }
        #expect(error?.message.contains("row 1 (counted from 0) has 3000000000 (int64)") == true)
        let long = #expect(throws: ArrowError.self) {
            _ = try convert(
                column(.binary, [.bytes([UInt8](repeating: 0xFF, count: 100_000))]), to: .utf8)
        }
        #expect((long?.message.utf8.count ?? .max) < 500)
    }

    @Test func `types whose values mean something else have no conversion`() {
        let pairs: [(ArrowType, ArrowType)] = [
            (.int64, .utf8), (.utf8, .int64), (.bool, .int8), (.int8, .bool),
            (.float64, .decimal128(precision: 38, scale: 2)),
            (.timestamp(.second, timezone: nil), .timestamp(.second, timezone: "UTC")),
            (.timestamp(.second, timezone: "UTC"), .date32), (.int64, .duration(.second)),
            (.int32, .date32), (.time64(.microsecond), .duration(.microsecond)),
            (.list(of: .int8), .int8), (.list(of: .utf8), .list(of: .int8)),
            (.struct([ArrowField("x", .int8), ArrowField("z", .int8)]), Self.point),
            (.struct([ArrowField("x", .int8)]), .struct([ArrowField("y", .int8, nullable: false)])),
            (.interval(.yearMonth), .interval(.monthDayNano)),
            (.map(key: .utf8, value: .int8), .map(key: .utf8, value: .int8, keysSorted: true)),
        ]
        for (source, target) in pairs {
            #expect(ArrowConversion(from: source, to: target) == nil, "\(source) as \(target)")
        }
    }

    // MARK: Properties

    /// A value of a type that other types may have as well.
    private func randomValue(_ type: ArrowType, _ random: inout FixedRandom) -> ArrowValue {
        func integer(_ range: ClosedRange<Int64>) -> Int64 {
            switch Int.random(in: 0..<6, using: &random) {
            case 0: return range.lowerBound
            case 1: return range.upperBound
            case 2: return Int64.random(in: range, using: &random)
            default: return Int64.random(in: max(range.lowerBound, -9)...9, using: &random)
            }
        }
        func items(_ type: ArrowType, _ count: Int) -> [ArrowValue] {
            (0..<count).map { _ in randomValue(type, &random) }
        }
        if Int.random(in: 0..<8, using: &random) == 0 { return .null }
        switch type {
        case .null: return .null
        case .bool: return .bool(.random(using: &random))
        case .int8: return .int(integer(-128...127))
        case .int16: return .int(integer(-32768...32767))
        case .int32, .interval(.yearMonth):
            return .int(integer(Int64(Int32.min)...Int64(Int32.max)))
        case .date32: return .int(integer(-100_000...100_000))
        case .date64: return .int(integer(-100_000...100_000) * 86_400_000)
        case .time32, .time64: return .int(integer(0...86_399))
        case .int64, .timestamp, .duration:
            let units: [Int64] = [1, 1000, 1_000_000_000, 86_400_000_000_000]
            let unit = units.randomElement(using: &random) ?? 1
            return .int(integer(Int64.min / unit...Int64.max / unit) * unit)
        case .uint8: return .uint(UInt64(integer(0...255)))
        case .uint16: return .uint(UInt64(integer(0...65535)))
        case .uint32: return .uint(UInt64(integer(0...Int64(UInt32.max))))
        case .uint64: return .uint(UInt64(integer(0...Int64.max)) * 2)
        case .float16: return .double(Double(integer(-9...9)) / 4)
        case .float32, .float64:
            return .double(
                Double(integer(-1 << 24...1 << 24)) / (Bool.random(using: &random) ? 1 : 8))
        case .decimal32, .decimal64, .decimal128, .decimal256:
            return .decimal(ArrowInt256(Int128(integer(-99999...99999))))
        case .interval(.dayTime): return .interval(ArrowInterval(days: 1, nanoseconds: 5_000_000))
        case .interval: return .interval(ArrowInterval(months: 1, days: 2, nanoseconds: 3))
        case .utf8, .largeUtf8, .utf8View:
            let texts: [String] = ["", "a", "grüße", "01234", "longer than twelve"]
            return .text(texts.randomElement(using: &random) ?? "")
        case .binary, .largeBinary, .binaryView:
            let binaries: [[UInt8]] = [[], [0], [0xFF], Array("01234".utf8)]
            return .bytes(binaries.randomElement(using: &random) ?? [])
        case .fixedSizeBinary(let width): return .bytes([UInt8](repeating: 65, count: width))
        case .fixedSizeList(let item, let size): return .list(items(item.type, size))
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item):
            return .list(items(item.type, Int.random(in: 0..<4, using: &random)))
        case .struct(let fields):
            return .structure(fields.map { randomValue($0.type, &random) })
        case .map(let entries, _):
            let value = entries.type.children[1].type
            return .map([.init(key: .text("k"), value: randomValue(value, &random))])
        case .union(let union):
            return .union(typeID: union.typeIDs[1], .text("a"))
        case .dictionary(_, let value, _): return randomValue(value, &random)
        case .runEndEncoded(_, let values): return randomValue(values.type, &random)
        }
    }

    /// Of a float only the user knows how many digits it should have, and fields that were added as nulls
    /// aren't taken away again.
    private func isOneWay(_ source: ArrowType, _ target: ArrowType) -> Bool {
        if case .struct(let fields) = source.withoutDictionaries, case .struct(let more) = target {
            return more.count > fields.count
        }
        return source.isDecimal && target.isFloat
    }

    @Test(arguments: 1...8)
    func `what is converted can be converted back`(seed: UInt64) throws {
        var random = FixedRandom(state: seed)
        var convertedCount = 0
        for source in Samples.types {
            let arrays = (0..<3).map { _ in column(source, [randomValue(source, &random)]) }
            for target in Samples.types {
                for array in arrays {
                    guard let converted = try? convert(array, to: target) else { continue }
                    convertedCount += 1
                    #expect(converted.length == 1 && converted.type == target)
                    if isOneWay(source, target) { continue }
                    let back = try convert(converted, to: source.withoutDictionaries)
                    #expect(
                        back.map(values) == values(array), "\(source) as \(target)")
                }
            }
        }
        #expect(convertedCount > 500)
    }

    @Test(arguments: 1...4)
    func `slices are converted as their rows alone`(seed: UInt64) throws {
        var random = FixedRandom(state: seed)
        for source in Samples.types {
            let array = column(source, (0..<9).map { _ in randomValue(source, &random) })
            let slice = array.slice(offset: 3, length: 4)
            let alone = column(source.withoutDictionaries, values(slice))
            for target in Samples.types {
                let converted = try? convert(slice, to: target)
                let expected = try? convert(alone, to: target)
                // Columns of dictionaries become no other dictionaries.
                if source != source.withoutDictionaries, expected == nil { continue }
                #expect(converted.map(values) == expected.map(values), "\(source) as \(target)")
            }
        }
    }

    // MARK: Bytes from outside

    @Test func `a few bytes can't stand for more values than the limit allows`() throws {
        let run = ArrowColumnBuilder(.runEndEncoded(of: .int8))
        run.append(7)
        let ends = ArrowColumnBuilder(.int32)
        ends.append(Int32.max)
        let one = try #require(run.finish().children.last)
        let long = try ArrowArray(
            type: .runEndEncoded(of: .int8), length: Int(Int32.max), validity: nil, buffers: [],
            children: [ends.finish(), one])
        let huge = ArrowType.fixedSizeList(of: .int64, size: Int(Int32.max))
        let cases: [(ArrowArray, ArrowType)] = [
            (long, .int64), (long, .runEndEncoded(of: .int64)), (.nulls(Int(Int32.max)), .utf8),
            (.nulls(1), huge), (.nulls(1), .fixedSizeList(of: huge, size: Int(Int32.max))),
        ]
        for (array, type) in cases {
            let error = #expect(throws: ArrowError.self) { _ = try convert(array, to: type) }
            #expect(error?.code == .limitExceeded)
        }
    }

    @Test func `damaged batches that can be read are converted or refused`() throws {
        let batch = Samples.every(rowCount: 7)
        var encoder = ArrowBatchEncoder(schema: batch.schema, compression: .none)
        let messages = encoder.encode(batch)
        var random = FixedRandom(state: 7)
        let targets = Samples.types
        var convertedCount = 0
        for _ in 0..<300 {
            var dictionaries = ArrowDictionaries()
            for message in messages {
                var body = message.body
                let isBatch = message.header == messages.last?.header
                if isBatch, !body.isEmpty {
                    body[Int.random(in: 0..<body.count, using: &random)] = .random(
                        in: 0...255, using: &random)
                }
                switch try ArrowIPC.decodeMessage(header: ArrowBuffer(message.header)) {
                case .schema: break
                case .dictionaryBatch(let header):
                    try dictionaries.read(
                        header, body: ArrowBuffer(body), schema: encoder.schema)
                case .recordBatch(let header):
                    let damaged = try? ArrowIPC.decodeRecordBatch(
                        header: header, body: ArrowBuffer(body), schema: encoder.schema,
                        dictionaries: &dictionaries)
                    for column in damaged?.columns ?? [] {
                        let target = targets.randomElement(using: &random) ?? .null
                        guard let converted = try? convert(column, to: target) else { continue }
                        #expect(converted.type == target && converted.length == column.length)
                        convertedCount += 1
                    }
                }
            }
        }
        #expect(convertedCount > 300)
    }

    // MARK: Batches

    @Test func `columns are found by name, and missing ones hold nulls`() throws {
        let source = ArrowSchema([ArrowField("b", .int64), ArrowField("a", .utf8View)])
        let target = ArrowSchema([
            ArrowField("a", .utf8), ArrowField("more", .int8), ArrowField("b", .int32),
        ])
        let batch = try ArrowRecordBatch(
            schema: source,
            columns: [column(.int64, [.int(1), .null]), column(.utf8View, [.text("x"), .null])])
        var byteCountMax = 1000
        let converted = try ArrowBatchConversion(from: source, to: target)
            .convert(batch, byteCountMax: &byteCountMax)
        #expect(converted.schema == target)
        let expected: [[ArrowValue]] = [
            [.text("x"), .null], [.null, .null], [.int(1), .null],
        ]
        #expect(converted.columns.map(values) == expected)
    }
}

extension ArrowType {
    fileprivate var isDecimal: Bool {
        switch self {
        case .decimal32, .decimal64, .decimal128, .decimal256: true
        default: false
        }
    }

    fileprivate var isFloat: Bool {
        [.float16, .float32, .float64].contains(self)
    }
}
