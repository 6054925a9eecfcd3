import Foundation
import MarbleArrow
import Testing

@testable import MarbleFiles

struct ValueTests {
    private func double(_ text: String) -> (value: Double, isExact: Bool)? {
        text.withBytes { WrittenNumber($0, mark: .point)?.double }
    }

    private func read(_ text: String, as type: ArrowType) throws -> ArrowValue {
        let builder = ArrowColumnBuilder(type)
        try ValueReader(type, ValueConventions()).append(Array(text.utf8), to: builder)
        return builder.finish().value(at: 0)
    }

    @Test func `every printed double is read back exactly`() {
        var state: UInt64 = 1
        for round in 0..<20_000 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            let value =
                round % 4 == 0
                ? Double(bitPattern: state >> 2)
                : Double(state >> 11) * 0x1p-53 * pow(10, Double(round % 23 - 8))
            for text in [
                "\(value)", String(format: "%.17g", value), String(format: "%.18e", value),
            ] {
                #expect(double(text)?.value == value && double(text)?.isExact == true, "\(text)")
            }
        }
    }

    @Test(arguments: [
        "9007199254740993", "1234567890123456.789", "0.12345678901234567891", "1e400", "1e-400",
    ])
    func `a number that a double changes is not exact`(text: String) {
        #expect(double(text)?.isExact == false)
    }

    @Test(arguments: [
        "", "-", ".", "1e", "1,23", "1,2345", "0,123", "1.2.3", "12 34", "e5", "0x10",
    ])
    func `malformed numbers are refused`(text: String) {
        #expect(double(text) == nil)
    }

    @Test(
        arguments: [
            (ArrowType.int8, "128"), (.uint64, "-1"), (.int64, "2.5"), (.float32, "16777217"),
            (.float32, "1e60"), (.decimal128(precision: 3, scale: 2), "10"),
            (.date32, "2023-02-29"),
            (.date32, "01/02/2024"), (.timestamp(.second, timezone: nil), "2024-01-01 00:00:00.5"),
            (.timestamp(.nanosecond, timezone: nil), "2300-01-01"), (.time32(.second), "24:00:00"),
            (.duration(.second), "1 month"), (.fixedSizeBinary(byteWidth: 2), "abc"),
            (.fixedSizeList(of: .int8, size: 2), "[1]"), (.list(of: .int8), "[1] 2"),
        ] as [(ArrowType, String)])
    func `a value that its type would change is refused`(type: ArrowType, text: String) {
        #expect(throws: ValueFlaw.self) { try read(text, as: type) }
    }

    @Test(
        arguments: [
            (ArrowType.timestamp(.second, timezone: nil), ArrowValue.int(.min)),
            (.timestamp(.nanosecond, timezone: "UTC"), .int(.max)), (.date32, .int(-800_000)),
            (.duration(.second), .int(.min)), (.duration(.nanosecond), .int(-1)),
            (
                .interval(.monthDayNano),
                .interval(ArrowInterval(months: -13, days: 2, nanoseconds: -3))
            ),
            (.binary, .bytes([0, 0x61, 0x62])), (.binary, .bytes(Array("\\x41".utf8))),
            (.float16, .double(0.0999755859375)),
            (.decimal128(precision: 5, scale: -2), .decimal(ArrowInt256(7))),
        ] as [(ArrowType, ArrowValue)])
    func `extreme values are read as they were written`(type: ArrowType, value: ArrowValue) throws {
        var writer = ValueWriter()
        writer.append(value, type)
        #expect(try read(String(decoding: writer.bytes, as: UTF8.self), as: type) == value)
    }

    /// The values are those of the reference implementation. Stored sessions depend on them.
    @Test(
        arguments: [
            ("", 0xEF46_DB37_51D8_E999 as UInt64), ("abc", 0x44BC_2CF5_AD77_0999),
            ("Nobody inspects the spammish repetition", 0xFBCE_A83C_8A37_8BF1),
        ] as [(String, UInt64)])
    func `the content hash is XXH64`(text: String, expected: UInt64) {
        var hash = ContentHash()
        text.withBytes { hash.add($0) }
        #expect(hash.value == expected)
    }

    @Test func `keys beyond the limit are still compared with earlier ones`() throws {
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("id", .int64)]))
        for id in [1, 2, 3, 4, 1] { rows.columns[0].append(id) }
        var census = KeyCensus(key: ["id"], rowCount: 5, keyCountMax: 2)
        census.add(rows.finish(), file: "a.csv", firstRow: 10)
        #expect(
            census.notes == [
                "warning: 1 row shared a key with an earlier row and replaced it (first: a.csv, row 15, key 1)",
                "only the first 2 keys were checked for duplicates",
            ])
    }
}
