import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarblePostgres

private func mutated(_ bytes: [UInt8], _ random: inout SplitMix64) -> [UInt8] {
    var bytes = bytes
    for _ in 0...random.next() % 3 where !bytes.isEmpty {
        let place = Int(random.next() % UInt64(bytes.count))
        switch random.next() % 4 {
        case 0: bytes.remove(at: place)
        case 1: bytes[place] = UInt8(truncatingIfNeeded: random.next())
        case 2: bytes[place] = bytes[Int(random.next() % UInt64(bytes.count))]
        default:
            bytes.insert(
                contentsOf: repeatElement(bytes[place], count: Int(random.next() % 40)), at: place)
        }
    }
    return bytes
}

struct DecoderFuzzTests {
    private static let row = "\0\u{3}t\0\0\0\u{2}42nu"
    private static let cells: [Cell] = [.text([0x34, 0x32]), .null, .unchanged]
    private static let nine = "\0\0\0\0\0\0\0\u{9}"
    private static let changes: [(String, ReplicationMessage)] = [
        ("B\(nine)\(nine)xxxx", .begin(commit: LSN(9), transaction: 0x7878_7878)),
        ("C\0\(nine)\(nine)\(nine)", .commit(end: LSN(9), age: .zero)),
        (
            "R\0\0\0\u{7}public\0t\0d\0\u{1}\u{1}id\0\0\0\0\u{17}\0\0\0\0",
            .relation(7, [.init(name: "id", type: 23, modifier: 0, isIdentity: true)])
        ),
        ("I\0\0\0\u{7}N\(row)", .insert(7, cells)),
        ("U\0\0\0\u{7}N\(row)", .update(7, old: nil, new: cells)),
        ("U\0\0\0\u{7}K\(row)N\(row)", .update(7, old: cells, new: cells)),
        ("D\0\0\0\u{7}O\(row)", .delete(7, cells)),
        ("T\0\0\0\u{1}\0\0\0\0\u{7}", .truncate([7])),
    ]

    @Test(arguments: changes) func damagedMessagesNeverTrap(
        text: String, expected: ReplicationMessage
    ) throws {
        let bytes = Array("w\(Self.nine)\(Self.nine)\(Self.nine)\(text)".utf8)
        #expect(try ReplicationMessage(bytes[...]) == expected)
        // Only the header is a message too.
        let prefixes = bytes.indices.compactMap { try? ReplicationMessage(bytes[..<$0]) }
        #expect(prefixes == [.name])
        #expect((try? ReplicationMessage((bytes + [0])[...])) == nil)
        var random = SplitMix64(seed: 1)
        for _ in 0..<10_000 { _ = try? ReplicationMessage(mutated(bytes, &random)[...]) }
    }

    private static let values: [(ArrowType, String)] = [
        (.int16, "-32768"), (.int64, "-$92,233,720,368,547,758.08"), (.float32, "-1.5e+38"),
        (.bool, "t"), (.binary, #"\\x00ff"#),
        (.decimal128(precision: 38, scale: 2), "999999999999999999999999999999999999.99"),
        (.date32, "5874897-12-31"),
        (.timestamp(.microsecond, timezone: "UTC"), "4713-01-01 23:59:59.999999+00 BC"),
        (.time64(.microsecond), "23:59:59.9"),
        (.interval(.monthDayNano), "P-178000000Y-2M3DT2562047H5M-6.5S"),
        (.list(ArrowField("item", .utf8)), #"{a,NULL,"\\"\t"}"#),
    ]

    @Test(arguments: values) func damagedValuesNeverTrap(type: ArrowType, text: String) throws {
        let table = TargetTable(
            TableName(schema: "main", table: "t"),
            schema: ArrowSchema([ArrowField("a", type), ArrowField("b", type)]), key: [])
        func decode(_ line: [UInt8]) throws -> ArrowRecordBatch {
            let decoder = RowDecoder(table, columns: [0, 1])
            try line.withUnsafeBytes { try decoder.append(line: $0) }
            return try decoder.batch()
        }
        let line = Array("\(text)\t\\N\n".utf8)
        #expect(try decode(line).columns.map(\.nullCount) == [0, 1])
        var random = SplitMix64(seed: 2)
        for _ in 0..<3000 { _ = try? decode(mutated(line, &random)) }
    }
}
