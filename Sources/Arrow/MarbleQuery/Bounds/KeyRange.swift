import MarbleArrow

/// Where some values of a column are among all of its values' key bytes (`docs/formats/keys.md`).
///
/// Floats are taken in the order that conditions have for them: not-a-number comes behind all others.
struct KeyRange: Sendable {
    /// No value's bytes come before these.
    var lower: [UInt8]
    /// All values' bytes come before these; nil if there is no end.
    var upper: [UInt8]?
    /// The bytes of each value, ascending, if they can be counted.
    var points: [[UInt8]]?
    /// Whether every value between the bounds is one of them.
    var isFilled: Bool

    static let all = KeyRange(lower: [], upper: nil, points: nil, isFilled: true)
    static let none = KeyRange(lower: [], upper: [], points: [], isFilled: true)

    init(lower: [UInt8], upper: [UInt8]?, points: [[UInt8]]? = nil, isFilled: Bool = true) {
        self.lower = lower
        self.upper = upper
        self.points = points
        self.isFilled = isFilled
    }

    /// Bounds that include all of several values, which are ascending.
    private init(points: [[UInt8]]) {
        guard let first = points.first, let last = points.last else {
            self = .none
            return
        }
        self.init(
            lower: first, upper: ByteOrder.end(ofThoseWith: last), points: points, isFilled: false)
    }

    init(of values: ValueSet, type: ArrowType) {
        switch values {
        case .numbers(let range): self.init(range, type)
        case .numberTable(let table):
            self.init(
                points: table.items.flatMap { number in
                    let (lower, upper) = type.keyBytes(of: number)
                    return lower == upper ? [lower] : [lower, upper]
                })
            if ValueKind(type) == .float && table.items.last == type.numbers?.upper {
                // Not-a-number has too many forms to be counted.
                (upper, points) = (nil, nil)
            }
        case .bytes(let range): self.init(range, type)
        case .byteTable(let table):
            self.init(points: table.items.compactMap { type.keyBytes(ofBytes: $0) })
        case .pattern(let pattern):
            self.init(pattern.bounds, type)
            isFilled = false
            points = nil
        }
    }

    private init(_ range: NumberRange, _ type: ArrowType) {
        let all = type.numbers ?? .none
        let range = range.intersection(all)
        guard !range.isEmpty else {
            self = .none
            return
        }
        let (first, last) = (type.keyBytes(of: range.lower), type.keyBytes(of: range.upper))
        self.init(
            lower: range.lower == all.lower ? [] : first.lower,
            upper: range.upper == all.upper ? nil : ByteOrder.end(ofThoseWith: last.upper))
        let isCounted = ValueKind(type) != .float || range.upper != all.upper
        if range.lower == range.upper && isCounted {
            points = first.lower == first.upper ? [first.lower] : [first.lower, first.upper]
        }
    }

    private init(_ range: ByteRange, _ type: ArrowType) {
        guard !range.isEmpty else {
            self = .none
            return
        }
        if let value = range.value {
            self.init(points: type.keyBytes(ofBytes: value).map { [$0] } ?? [])
            isFilled = true
            return
        }
        guard case .fixedSizeBinary(let width) = type else {
            self.init(
                lower: range.lower.isEmpty ? [] : Self.escaped(range.lower),
                upper: range.upper.map { Self.escaped($0) })
            return
        }
        // A bound with more bytes than values have lies between two of them.
        func bound(_ bytes: [UInt8]) -> [UInt8]? {
            bytes.count <= width ? bytes : ByteOrder.end(ofThoseWith: Array(bytes.prefix(width)))
        }
        guard let lower = bound(range.lower) else {
            self = .none
            return
        }
        self.init(lower: lower, upper: range.upper.flatMap(bound))
    }

    fileprivate static func escaped(_ bytes: [UInt8]) -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(bytes.count + 2)
        bytes.withUnsafeBytes { ArrowKeyBytes.append(escaping: $0, to: &key) }
        return key
    }
}

extension ArrowType {
    /// The key bytes of a text or binary; nil if the type has no such value.
    fileprivate func keyBytes(ofBytes bytes: [UInt8]) -> [UInt8]? {
        guard case .fixedSizeBinary(let width) = self else { return KeyRange.escaped(bytes) }
        return bytes.count == width ? bytes : nil
    }

    /// The key bytes of the value that a number stands for (see `numbers`): the first and the last
    /// ones if there are several, as for zero, which has two signs, and for not-a-number.
    func keyBytes(of number: ArrowInt256) -> (lower: [UInt8], upper: [UInt8]) {
        var lower: [UInt8] = []
        switch self {
        case .bool: lower = [UInt8(truncatingIfNeeded: number.low)]
        case .decimal256: ArrowKeyBytes.append(number, to: &lower)
        case .float16: return floatKeyBytes(number, UInt16.self, infinity: FloatOrder.halfInfinity)
        case .float32: return floatKeyBytes(number, UInt32.self, infinity: FloatOrder.floatInfinity)
        case .float64:
            return floatKeyBytes(number, UInt64.self, infinity: FloatOrder.doubleInfinity)
        default: visit(KeyBytesVisitor(number: number), &lower)
        }
        return (lower, lower)
    }

    private func floatKeyBytes<Bits: FixedWidthInteger & UnsignedInteger>(
        _ number: ArrowInt256, _ type: Bits.Type, infinity: some FixedWidthInteger
    ) -> (lower: [UInt8], upper: [UInt8]) {
        let sign: Bits = 1 << (Bits.bitWidth - 1)
        let zero = ArrowInt256(0)
        let size = Bits(truncatingIfNeeded: number < zero ? number.negated.low : number.low)
        var (first, last) = number < zero ? (sign | size, sign | size) : (size, size)
        if number == zero { first = sign }
        if size > Bits(infinity) { last = sign - 1 }
        var (lower, upper): ([UInt8], [UInt8]) = ([], [])
        ArrowKeyBytes.append(floatBits: first, to: &lower)
        ArrowKeyBytes.append(floatBits: last, to: &upper)
        return (lower, upper)
    }
}

private struct KeyBytesVisitor: StoredValueVisitor {
    let number: ArrowInt256

    func visit<Value: StoredValue>(_ type: Value.Type, _ key: inout [UInt8]) {
        ArrowKeyBytes.append(Value.Number(truncatingIfNeeded: number.low), to: &key)
    }
}
