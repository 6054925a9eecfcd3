import MarbleArrow
import MarbleEnvironment

@testable import MarbleStore

/// Generates columns whose values suit each of the encodings, or none. Null rows have arbitrary bytes.
struct RandomColumns {
    /// How a column's values are distributed. `batch` counts a file's batches.
    enum Shape: CaseIterable {
        case constant, few, small, random, extremes
        /// Each batch needs a wider encoding than the one before.
        case widening
        /// Repetitive in the first batches only.
        case diverging
    }

    static let types: [ArrowType] = [
        .null, .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float16,
        .float32, .float64, .utf8, .binary, .largeUtf8, .largeBinary, .utf8View, .binaryView,
        .fixedSizeBinary(byteWidth: 3), .fixedSizeBinary(byteWidth: 16), .date32, .date64,
        .time32(.second), .time64(.nanosecond), .timestamp(.microsecond, timezone: "UTC"),
        .duration(.second), .interval(.yearMonth), .interval(.dayTime), .interval(.monthDayNano),
        .decimal32(precision: 9, scale: 2), .decimal64(precision: 18, scale: 4),
        .decimal128(precision: 38, scale: 2), .decimal128(precision: 38, scale: 12),
        .decimal128(precision: 38, scale: 30), .decimal256(precision: 76, scale: 0),
        .list(of: .int64), .largeList(of: .utf8), .list(of: .list(of: .utf8View)),
        .fixedSizeList(of: .bool, size: 3),
        .struct([ArrowField("a", .int32), ArrowField("b", .list(of: .null))]),
        .map(
            entries: ArrowField(
                "entries",
                .struct([ArrowField("key", .utf8, nullable: false), ArrowField("value", .int16)]),
                nullable: false), keysSorted: false),
    ]

    var random: SeededGenerator

    mutating func below(_ limit: Int) -> Int { .random(in: 0..<limit, using: &random) }

    private mutating func number(_ shape: Shape, batch: Int, width: Int) -> Int128 {
        switch shape {
        case .constant: return 7
        case .few: return Int128(below(5) - 2) * 1_000_003
        case .small: return Int128(below(30_000))
        case .random: return Int128(random.next()) &* Int128(random.next())
        case .extremes:
            let limit: Int128 = 1 &<< [7, 15, 29, 31, 59, 63, min(width, 16) * 8 - 1][below(7)]
            return [limit, limit &- 1, 0 &- limit, ~limit][below(4)]
        case .widening:
            let limit: Int128 = 1 << [7, 15, 29, 31, 59, 63][batch % 6]
            return .random(in: -limit..<limit, using: &random)
        case .diverging: return Int128(below([3, 200, 1 << 40][min(batch, 2)])) << 20
        }
    }

    private mutating func text(_ shape: Shape, batch: Int) -> String {
        let number: Int128 = number(shape, batch: batch, width: 8)
        let length = Int(number.magnitude % 7)
        return length == 6 ? "" : String(repeating: "grüße \0", count: length) + "\(number)"
    }

    /// - Parameter nullShare: In percent.
    mutating func array(_ type: ArrowType, _ shape: Shape, count: Int, batch: Int, nullShare: Int)
        throws -> ArrowArray
    {
        var bits = [UInt8](repeating: 0, count: (count + 7) / 8)
        for row in 0..<count where nullShare == 0 || below(100) >= nullShare {
            bits[row / 8] |= 1 << (row % 8)
        }
        var (first, second): ([UInt8], [UInt8]) = ([], [])
        var childCount: Int = count
        func append(offset: Int, width: Int) {
            first += withUnsafeBytes(of: offset.littleEndian) { Array($0[..<width]) }
        }
        guard let layout = StoredLayout(type) else { preconditionFailure("\(type)") }
        switch layout {
        case .null: return try ArrowArray(type: type, length: count, validity: nil, buffers: [])
        case .view:
            let builder = ArrowColumnBuilder(type)
            for _ in 0..<count {
                let text: String = text(shape, batch: batch)
                let value: ArrowValue = type.isText ? .text(text) : .bytes(Array(text.utf8))
                builder.append(below(100) < nullShare ? .null : value)
            }
            return builder.finish()
        case .bits:
            first = bits.map { _ in UInt8(truncatingIfNeeded: number(shape, batch: batch, width: 1))
            }
        case .fixed(let width):
            for _ in 0..<count {
                let value: Int128 = number(shape, batch: batch, width: width)
                withUnsafeBytes(of: (value, value >> 127)) { first += $0[..<width] }
            }
        case .variable(let width):
            append(offset: 0, width: width)
            for _ in 0..<count {
                second += text(shape, batch: batch).utf8
                append(offset: second.count, width: width)
            }
        case .list(let width):
            childCount = 0
            append(offset: 0, width: width)
            for _ in 0..<count {
                childCount += shape == .constant ? 0 : below(3)
                append(offset: childCount, width: width)
            }
        case .fixedList(let size): childCount = count * size
        case .structure: break
        }
        return try ArrowArray(
            type: type, length: count, validity: ArrowBuffer(bits),
            buffers: [first, second].prefix(layout.bufferCount - 1).map { ArrowBuffer($0) },
            children: type.children.map {
                try array(
                    $0.type, shape, count: childCount, batch: batch,
                    nullShare: $0.nullable ? nullShare : 0)
            })
    }
}
