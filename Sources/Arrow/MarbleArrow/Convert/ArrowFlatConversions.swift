/// The steps of conversions between types whose values are bytes, numbers or times.
enum ArrowFlatConversions {
    /// Nil if there is no conversion. Nulls never come.
    static func step(from source: ArrowType, to target: ArrowType) -> ArrowConversionStep? {
        if source == target, case .fixedWidth = source.layout {
            return { (array, row, builder, _) throws(ArrowMisfit) in
                array.withBytes(at: row) { builder.append(fixed: $0) }
            }
        }
        if source == .bool && target == .bool {
            return { (array, row, builder, _) throws(ArrowMisfit) in
                builder.append(array.bool(at: row))
            }
        }
        if source.isBytes && target.isBytes { return bytes(source, target) }
        if let scale = source.tickScale, let wanted = target.tickScale {
            return ticks(source, scale, target, wanted)
        }
        if source.isFloat || target.isFloat { return floats(source, target) }
        if source.decimalScale != nil, target.decimalScale != nil {
            return decimals(source, target)
        }
        return nil
    }

    private static func bytes(_ source: ArrowType, _ target: ArrowType) -> ArrowConversionStep {
        let isUnchecked = source.isText || !target.isText
        let width = target.byteWidth
        return { (array, row, builder, budget) throws(ArrowMisfit) in
            try array.withBytes(at: row) { (bytes) throws(ArrowMisfit) in
                if let width {
                    guard bytes.count == width else { throw .value }
                } else {
                    try budget.take(bytes.count)
                }
                guard isUnchecked || UTF8Check.isValid(bytes) else { throw .value }
                builder.append(bytes: bytes)
            }
        }
    }

    // MARK: Integers and times

    /// Integers, dates and times: whole numbers of ticks of some length.
    private static func ticks(
        _ source: ArrowType, _ scale: ArrowTickScale, _ target: ArrowType, _ wanted: ArrowTickScale
    ) -> ArrowConversionStep? {
        guard scale.kind == wanted.kind else { return nil }
        // Every length is a multiple of each shorter one.
        let factor = Int128(max(scale.length / wanted.length, 1))
        let divisor = max(wanted.length / scale.length, 1)
        // A date64 has whole days only.
        let multiple: Int128 = target == .date64 ? 86_400_000 : 1
        let range = target.integerRange
        return { (array, row, builder, _) throws(ArrowMisfit) in
            let value: Int128
            if divisor > 1 {
                let ticks = array.int64(at: row).quotientAndRemainder(dividingBy: divisor)
                guard ticks.remainder == 0 else { throw .value }
                value = Int128(ticks.quotient)
            } else {
                value = array.integer(at: row) * factor
            }
            guard range.contains(value), multiple == 1 || value.isMultiple(of: multiple) else {
                throw .value
            }
            builder.append(integer: value)
        }
    }

    // MARK: Floats

    private static func floats(_ source: ArrowType, _ target: ArrowType) -> ArrowConversionStep? {
        if source.isFloat && target.isFloat {
            return { (array, row, builder, _) throws(ArrowMisfit) in
                try append(array.double(at: row), to: builder)
            }
        }
        if !source.isInteger, target.isFloat, let scale = source.decimalScale?.scale {
            let floats = ArrowDecimalFloats(type: target, scale: scale)
            return { (array, row, builder, _) throws(ArrowMisfit) in
                guard let value = floats.nearest(to: array.decimal256(at: row)) else {
                    throw .value
                }
                try append(value, to: builder)
            }
        }
        if source.isInteger && target.isFloat {
            return { (array, row, builder, _) throws(ArrowMisfit) in
                let value =
                    array.physicalType == .uint64
                    ? Double(exactly: array.uint64(at: row)) : Double(exactly: array.int64(at: row))
                guard let value else { throw .value }
                try append(value, to: builder)
            }
        }
        if source.isFloat && target.isInteger {
            let range = target.integerRange
            return { (array, row, builder, _) throws(ArrowMisfit) in
                let value = array.double(at: row)
                let integer =
                    value < 0x1p63
                    ? Int64(exactly: value).map { Int128($0) }
                    : UInt64(exactly: value).map { Int128($0) }
                guard let integer, range.contains(integer) else { throw .value }
                builder.append(integer: integer)
            }
        }
        return nil
    }

    private static func append(
        _ value: Double, to builder: ArrowColumnBuilder
    ) throws(ArrowMisfit) {
        switch builder.physicalType {
        case .float16:
            let bits = value.halfPrecisionBits
            guard value.isNaN || Double(halfPrecisionBits: bits) == value else { throw .value }
            builder.append(halfPrecisionBits: bits)
        case .float32:
            guard value.isNaN || Double(Float(value)) == value else { throw .value }
            builder.append(value)
        default: builder.append(value)
        }
    }

    // MARK: Decimals

    /// Decimals and integers, which are decimals without a scale.
    private static func decimals(
        _ source: ArrowType, _ target: ArrowType
    ) -> ArrowConversionStep? {
        guard let scale = source.decimalScale, let wanted = target.decimalScale else { return nil }
        let shift = wanted.scale - scale.scale
        let isInteger = source.isInteger
        let limit = wanted.precision.map { ArrowInt256.powerOfTen($0) }
        let lowerLimit = limit?.negated
        let range = target.integerRange
        return { (array, row, builder, _) throws(ArrowMisfit) in
            let value =
                isInteger ? ArrowInt256(array.integer(at: row)) : array.decimal256(at: row)
            guard let shifted = value.shifted(by: shift) else { throw .value }
            if let limit, let lowerLimit {
                guard lowerLimit < shifted, shifted < limit else { throw .value }
                builder.append(decimal: shifted)
            } else {
                guard let integer = shifted.int128, range.contains(integer) else { throw .value }
                builder.append(integer: integer)
            }
        }
    }
}

/// What a number of ticks counts from, and how long a tick is.
private struct ArrowTickScale {
    enum Kind {
        /// Plain integers.
        case number
        /// Dates, and timestamps without a time zone.
        case local
        /// Timestamps with a time zone: points in time, whatever the zone that shows them.
        case instant
        case timeOfDay
        case duration
    }

    var kind: Kind
    /// In nanoseconds; 1 for plain integers.
    var length: Int64
}

extension ArrowTimeUnit {
    /// How many nanoseconds it has.
    package var nanoseconds: Int64 {
        switch self {
        case .second: 1_000_000_000
        case .millisecond: 1_000_000
        case .microsecond: 1000
        case .nanosecond: 1
        }
    }
}

extension ArrowType {
    /// Text or binary, of any length or of a fixed one.
    fileprivate var isBytes: Bool {
        if case .fixedSizeBinary = self { true } else { isVariableLength }
    }

    var isFloat: Bool {
        self == .float16 || self == .float32 || self == .float64
    }

    fileprivate var tickScale: ArrowTickScale? {
        switch self {
        case .date32: ArrowTickScale(kind: .local, length: 86_400_000_000_000)
        case .date64: ArrowTickScale(kind: .local, length: 1_000_000)
        case .timestamp(let unit, nil): ArrowTickScale(kind: .local, length: unit.nanoseconds)
        case .timestamp(let unit, _?): ArrowTickScale(kind: .instant, length: unit.nanoseconds)
        case .time32(let unit), .time64(let unit):
            ArrowTickScale(kind: .timeOfDay, length: unit.nanoseconds)
        case .duration(let unit): ArrowTickScale(kind: .duration, length: unit.nanoseconds)
        default: isInteger ? ArrowTickScale(kind: .number, length: 1) : nil
        }
    }

    /// How many digits a number has behind the point, and in all; integers have no such limit.
    fileprivate var decimalScale: (precision: Int?, scale: Int)? {
        switch self {
        case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
            .decimal128(let precision, let scale), .decimal256(let precision, let scale):
            (precision, scale)
        default: isInteger ? (nil, 0) : nil
        }
    }

    /// The integers that a value's bytes can hold.
    fileprivate var integerRange: ClosedRange<Int128> {
        switch physicalType {
        case .int8: Int128(Int8.min)...Int128(Int8.max)
        case .int16: Int128(Int16.min)...Int128(Int16.max)
        case .int32: Int128(Int32.min)...Int128(Int32.max)
        case .uint8: 0...Int128(UInt8.max)
        case .uint16: 0...Int128(UInt16.max)
        case .uint32: 0...Int128(UInt32.max)
        case .uint64: 0...Int128(UInt64.max)
        default: Int128(Int64.min)...Int128(Int64.max)
        }
    }
}

extension ArrowArray {
    /// The value of an integer, date, time, timestamp or duration column.
    @inline(__always)
    fileprivate func integer(at row: Int) -> Int128 {
        physicalType == .uint64 ? Int128(uint64(at: row)) : Int128(int64(at: row))
    }
}

extension ArrowColumnBuilder {
    /// Appends a number that is in the type's `integerRange`.
    @inline(__always)
    fileprivate func append(integer value: Int128) {
        if physicalType == .uint64 {
            append(unsigned: UInt64(truncatingIfNeeded: value))
        } else {
            append(signed: Int64(truncatingIfNeeded: value))
        }
    }
}
