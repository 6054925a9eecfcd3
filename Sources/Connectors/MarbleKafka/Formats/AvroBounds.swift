internal import MarbleFiles

/// Checks a message before libavro reads it, because libavro allocates any length that a message claims, and recurses to any depth.
struct AvroBounds {
    private static let valueCountMax: Int = 250_000

    private let schema: MessageSchema
    private var rest: Slice<Bytes>
    private var valueCount: Int = 0

    static func check(_ bytes: Bytes, _ schema: MessageSchema) throws {
        var bounds: AvroBounds = AvroBounds(schema: schema, rest: bytes[...])
        try bounds.skip(schema.root, depth: 0)
        guard bounds.rest.isEmpty else { throw FileError("invalid Avro: bytes follow the value") }
    }

    private mutating func skip(_ type: Int, depth: Int) throws {
        valueCount += 1
        guard valueCount <= Self.valueCountMax, depth < MessageSchema.depthMax else {
            throw FileError(
                "the Avro message has over \(Self.valueCountMax) values or \(MessageSchema.depthMax) levels"
            )
        }
        switch schema.types[type].kind {
        case .null: break
        case .boolean:
            guard try take(1).allSatisfy({ $0 <= 1 }) else {
                throw FileError("invalid Avro: a boolean is not 0 or 1")
            }
        case .int: _ = try integer(in: -(1 << 31)..<1 << 31)
        case .long: _ = try integer()
        case .float: _ = try take(4)
        case .double: _ = try take(8)
        case .bytes, .string: _ = try take(integer())
        case .fixed(let size): _ = try take(size)
        case .enumeration(let symbols): _ = try integer(in: symbols.indices)
        case .union(let branches):
            try skip(branches[integer(in: branches.indices)], depth: depth + 1)
        case .record(let fields): for field in fields { try skip(field.type, depth: depth + 1) }
        case .array(let item): try skipBlocks(of: item, hasKeys: false, depth: depth + 1)
        case .map(let value): try skipBlocks(of: value, hasKeys: true, depth: depth + 1)
        }
    }

    private mutating func skipBlocks(of type: Int, hasKeys: Bool, depth: Int) throws {
        while case let count = try integer(), count != 0 {
            if count < 0 { _ = try integer() }
            for _ in 0..<count.magnitude {
                // libavro would truncate the key.
                if hasKeys, try take(integer()).contains(0) {
                    throw FileError("a key of an Avro map contains a zero byte")
                }
                try skip(type, depth: depth)
            }
        }
    }

    private mutating func take(_ count: Int) throws -> Slice<Bytes> {
        guard (0...rest.count).contains(count) else {
            throw FileError("invalid Avro: a value exceeds the message")
        }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    private mutating func integer(in range: Range<Int>? = nil) throws -> Int {
        var bits: UInt = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = rest.popFirst(), shift < 63 || byte <= 1 else { break }
            bits |= UInt(byte & 0x7F) << shift
            guard byte < 0x80 else { continue }
            let value: Int = Int(bits >> 1) ^ -Int(bits & 1)
            guard range?.contains(value) ?? true else { break }
            return value
        }
        throw FileError("invalid Avro: an integer is incomplete or out of range")
    }
}
