import MarbleArrow
import NIOCore

@testable import MarblePostgresValues
@testable import MarblePostgresWire
@testable import MarbleSQLSyntax

/// The data of `COPY FROM`, which passes through the decoders of all values.
///
/// The first bytes choose the options, the types of two columns, and the size of the pieces.
enum PostgresCopyTarget {
    private static let options: [CopyOptions] = [
        "format text", "format csv", "format binary", "format csv, header, escape '\\', null 'x'",
    ].compactMap { try? CopyStatement(SQLCopy(SQLTokens("copy t from stdin (\($0))"))).options }

    private static let types: [ArrowType] = [
        .utf8, .bool, .int8, .int32, .int64, .uint64, .float32, .float64, .binary,
        .fixedSizeBinary(byteWidth: 16), .date32, .time64(.microsecond),
        .timestamp(.nanosecond, timezone: nil), .timestamp(.microsecond, timezone: "UTC"),
        .interval(.monthDayNano), .duration(.millisecond), .decimal128(precision: 38, scale: 2),
        .decimal256(precision: 76, scale: 10), .float16, .date64, .time32(.second),
    ]

    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        var input = FuzzInput(bytes)
        let options = options[Int(input.byte() % 4)]
        let schema = ArrowSchema([field("a", input.byte()), field("b", input.byte())])
        let pieceByteCount = Int(input.byte()) + 1
        let whole = try? rows(of: input, schema, options, pieceByteCount: .max)
        precondition(
            whole == (try? rows(of: input, schema, options, pieceByteCount: pieceByteCount)))
        return whole == nil ? .refused : .accepted
    }

    /// The upper bits nest the type.
    private static func field(_ name: String, _ choice: UInt8) -> ArrowField {
        let leaf = ArrowField(name, types[Int(choice % 32) % types.count])
        let entries = ArrowField(
            "entries", .struct([ArrowField("key", .utf8, nullable: false), leaf]), nullable: false)
        return switch choice / 32 {
        case 1: ArrowField(name, .list(leaf))
        case 2: ArrowField(name, .list(ArrowField(name, .list(leaf))))
        case 3: ArrowField(name, .struct([leaf]))
        case 4: ArrowField(name, .map(entries: entries, keysSorted: false))
        case 5: ArrowField(name, .fixedSizeList(leaf, size: 2))
        default: leaf
        }
    }

    /// The decoded rows, encoded in both formats.
    private static func rows(
        of input: FuzzInput, _ schema: ArrowSchema, _ options: CopyOptions, pieceByteCount: Int
    ) throws -> ByteBuffer {
        let style = TextStyle(timeZone: "Europe/Paris")
        var decoder = try CopyDecoder(table: "t", schema, options, style: style)
        var (input, output) = (input, ByteBuffer())
        while !input.isEmpty {
            var piece = ByteBuffer(copying: input.take(pieceByteCount))
            while try decoder.read(&piece) != nil {}
        }
        let rows = try decoder.finish().rows
        for format in [ValueFormat.text, .binary] {
            try RowEncoder(schema, formats: [format], style: style).write(rows, to: &output)
        }
        return output
    }
}
