internal import MarblePostgresValues

/// Evaluates `@>` without building trees. Each part of the pattern scans a part of the document, so the work is limited.
struct JSONContainment {
    private var byteBudget: Int

    /// - Parameter pattern: It has no duplicate keys.
    static func holds(_ document: JSONSpan, _ pattern: JSONSpan) throws -> Bool {
        var test = JSONContainment(
            byteBudget: (1 << 27) + 64 * (document.bytes.count + pattern.bytes.count))
        // Only at the top does an array contain a bare scalar.
        return try document.kind == .array && pattern.isScalar
            ? document.parts.contains { try test.contains($0.value, pattern, depth: 1) }
            : test.contains(document, pattern, depth: 0)
    }

    private mutating func spend(_ byteCount: Int) throws {
        byteBudget -= byteCount
        guard byteBudget >= 0 else {
            throw FunctionError(
                "the operands of @> have too many parts; join their elements instead")
        }
    }

    private mutating func contains(_ value: JSONSpan, _ pattern: JSONSpan, depth: Int) throws
        -> Bool
    {
        guard value.kind == pattern.kind else { return false }
        guard depth <= JSONValue.depthMax else { throw JSONValue.tooDeep }
        try spend(pattern.bytes.count)
        switch pattern.kind {
        case .string: return try pattern.withString(value.spells)
        case .null, .boolean: return value.bytes.elementsEqual(pattern.bytes)
        case .number: return try Self.areEqual(numbers: value.bytes, pattern.bytes)
        case .object:
            return try pattern.parts.allSatisfy { key, part in
                try spend(value.bytes.count)
                return try key.withString(value.member).map {
                    try contains($0, part, depth: depth + 1)
                } ?? false
            }
        case .array:
            return try pattern.parts.allSatisfy { _, part in
                try spend(value.bytes.count)
                return try value.parts.contains { try contains($0.value, part, depth: depth + 1) }
            }
        }
    }

    private static func areEqual(
        numbers left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer
    ) throws -> Bool {
        if left.elementsEqual(right) { return true }
        // A natural number has only one spelling of digits alone.
        if [left, right].allSatisfy({ $0.allSatisfy { $0 &- 0x30 < 10 } }) { return false }
        var keys = ValueWriter()
        try JSONValue(left).writeKey(to: &keys)
        let middle: Int = keys.count
        try JSONValue(right).writeKey(to: &keys)
        return keys.bytes().prefix(middle).elementsEqual(keys.bytes(from: middle))
    }
}
