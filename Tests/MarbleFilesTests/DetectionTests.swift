import MarbleArrow
import Testing

@testable import MarbleFiles

struct DetectionTests {
    private func layout(_ text: String) throws -> CSVLayout {
        try text.withBytes {
            try CSVLayout(
                $0, from: 0, isEnd: true, preferred: 0x2C, options: CSVOptions(), table: [])
        }
    }

    @Test(
        arguments: [
            ("a;b\n1,5;2,5\n", ["a", "b"]), ("1,5;2,5\n3,5;4,5\n", ["column0", "column1"]),
            ("Price, EUR;n\n1,5;2\n", ["Price, EUR", "n"]), ("sep=|\na|b,c\n", ["a", "b,c"]),
            ("land,2020,2021\nNorth,1,2\n", ["land", "2020", "2021"]),
            ("North,1999,7\nSouth,2001,8\n", ["column0", "column1", "column2"]),
            ("Report,,\n,,\na,b,c\nx,y,z\n", ["a", "b", "c"]),
            (",a\n0,x\n1,y\n", ["column0", "a"]),
            ("a,A,a\n1,2,3\n", ["a", "A_1", "a_2"]), ("'a','b'\n'x,y',1\n", ["a", "b"]),
            ("name\nplain\nthis;that\n", ["name"]),
        ] as [(String, [String])])
    func `the columns of a CSV text are found`(text: String, names: [String]) throws {
        #expect(try layout(text).names == names)
    }

    @Test func `one column with commas is not taken for a title and two columns`() {
        #expect(throws: TextFlaw.self) { try layout("name\nNorth, upper\nSouth, lower\n") }
    }

    @Test func `a text is divided only between rows, wherever it is cut`() throws {
        let rows = ["a,\"x\ny\"\r\n", "5\" disk, \"\"\"\n\"\n", "\"\\\"\n\",b\r", "c,d\n"]
        let ends = rows.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.utf8.count) }
        let scanner = CSVScanner(separator: 0x2C, quote: 0x22, escape: 0x5C)
        try rows.joined().withBytes { bytes in
            for count in 0...bytes.count {
                let end = try scanner.wholeRowsEnd(bytes.part(0..<count))
                let isAfterReturn = count > 0 && bytes[count - 1] == 0x0D
                #expect(end == ends.last { $0 <= count - (isAfterReturn ? 1 : 0) }, "\(count)")
            }
        }
    }

    @Test(
        arguments: [
            (Array("größer €".utf8), TextEncoding?.some(.utf8)),
            ([0x63, 0x61, 0x66, 0xE9, 0x20, 0x80], .windows1252),
            (Array("é, ".utf8) + [0xE9, 0x20], nil), ([0xCF, 0xF0, 0xE8, 0xE2, 0xE5, 0xF2], nil),
        ] as [([UInt8], TextEncoding?)])
    func `the encoding is found, wherever the blocks end`(bytes: [UInt8], expected: TextEncoding?) {
        for cut in 0...bytes.count {
            var evidence = EncodingEvidence()
            bytes[..<cut].withUnsafeBytes { evidence.add($0) }
            bytes[cut...].withUnsafeBytes { evidence.add($0) }
            let found = evidence.finish()
            #expect(found == expected)
        }
    }

    @Test(
        arguments: [
            (["1", "-2"], ArrowType.int64), (["1", "2.5", "NaN"], .float64), (["1", "007"], .utf8),
            (["0.5", "9007199254740993"], .decimal128(precision: 38, scale: 1)),
            (["1,5", "1.234,5"], .float64), (["1,234", "5,678"], .utf8),
            (["1,234", "5.5"], .float64),
            (["192.168.100.200", "10.100.100.100"], .utf8), (["10.2.13", "12.10.11"], .utf8),
            (["13/01/2024", "01/13/2024"], .utf8), (["2024-01-31", "31 Jan 2024"], .date32),
            (
                ["2024-01-31", "2024-01-31T10:00:00.000000001Z"],
                .timestamp(.nanosecond, timezone: "UTC")
            ),
            (["TRUE", "false"], .bool), (["1", "NA"], .utf8),
            (["09:30", "9:30:01 PM"], .time64(.microsecond)),
        ] as [([String], ArrowType)])
    func `the type holds all values, in whichever chunks they are`(
        values: [String], expected: ArrowType
    ) throws {
        for cut in 0...values.count {
            let whole = ValueProfile()
            for part in [values[..<cut], values[cut...]] {
                let chunk = ValueProfile()
                for value in part {
                    value.withBytes {
                        chunk.scalars.add($0, at: Place(file: 0, offset: 0), datePatterns: [])
                    }
                }
                whole.merge(chunk)
            }
            let planner = ColumnPlanner(profiles: [whole], options: ValueOptions()) { _ in "" }
            #expect(try planner.infer("x", whole) == expected)
        }
    }
}
