internal import MarbleArrow

/// Combines the stored, new and removed values of one state, for each group of a change.
struct AlignedStates {
    /// The rows with a group's stored, new and removed states; -1 for those that it lacks.
    typealias Places = SIMD3<Int>

    var groups: [Places]

    /// Nil for another type, or if a sum overflows.
    func exactSums(_ values: ArrowArray) throws -> ArrowArray? {
        switch values.type {
        case .int64: try sum(values, as: Int64.self, limit: .max)
        case .decimal128(38, _):
            try sum(
                values, as: Int128.self, limit: 99_999_999_999_999_999_999_999_999_999_999_999_999)
        default: nil
        }
    }

    private func sum<Number: FixedWidthInteger & BitwiseCopyable>(
        _ values: ArrowArray, as _: Number.Type, limit: Number
    ) throws -> ArrowArray? {
        let numbers: [Number] = Self.numbers(of: values)
        func term(_ row: Int) -> Number { row < 0 || values.isNull(row) ? 0 : numbers[row] }
        var results: [Number] = []
        for group in groups {
            let rest = term(group[0]).subtractingReportingOverflow(term(group[2]))
            let (sum, overflows) = rest.partialValue.addingReportingOverflow(term(group[1]))
            guard !rest.overflow, !overflows, sum.magnitude <= limit.magnitude else { return nil }
            results.append(sum)
        }
        return try ArrowArray(
            type: values.type, length: results.count, validity: nil,
            buffers: [results.withUnsafeBytes { ArrowBuffer(copying: $0) }], validation: .structure)
    }

    /// Merges binary states, of which a missing one has no bytes.
    func map<Result>(
        _ values: ArrowArray,
        _ merge: (
            _ group: Int, _ old: UnsafeRawBufferPointer, _ new: UnsafeRawBufferPointer,
            _ removed: UnsafeRawBufferPointer
        ) -> Result
    ) -> [Result] {
        func read(_ row: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
            row < 0 ? body(.init(start: nil, count: 0)) : values.withBytes(at: row, body)
        }
        return groups.enumerated().map { number, group in
            read(group[0]) { old in
                read(group[1]) { new in read(group[2]) { merge(number, old, new, $0) } }
            }
        }
    }

    /// The row with each group's extreme, and the groups in which it may have been removed; nil if only DuckDB can compare them.
    func extremes(_ values: ArrowArray, isDescending: Bool) -> (rows: [Int], lost: [Int])? {
        guard let isLess = Self.order(of: values) else { return nil }
        func has(_ row: Int) -> Bool { row >= 0 && !values.isNull(row) }
        func precedes(_ row: Int, _ other: Int) -> Bool {
            isDescending ? isLess(other, row) : isLess(row, other)
        }
        var (rows, lost): ([Int], [Int]) = ([], [])
        for (number, group) in groups.enumerated() {
            let (old, new, removed) = (group[0], group[1], group[2])
            let isRemoved = has(old) && has(removed) && !precedes(old, removed)
            // Of tied rows, the stored one stays for as long as it certainly exists.
            let isNew =
                has(new) && (!has(old) || (isRemoved ? !precedes(old, new) : precedes(new, old)))
            rows.append(isNew ? new : old >= 0 ? old : group.max())
            if isRemoved, !isNew { lost.append(number) }
        }
        return (rows, lost)
    }

    /// Compares two rows as DuckDB does.
    private static func order(of values: ArrowArray) -> ((Int, Int) -> Bool)? {
        func order<Number: Comparable & BitwiseCopyable>(_: Number.Type) -> (Int, Int) -> Bool {
            let numbers: [Number] = numbers(of: values)
            // NaN, which differs from itself, is the greatest number.
            return {
                numbers[$0] == numbers[$0]
                    && (numbers[$0] < numbers[$1] || numbers[$1] != numbers[$1])
            }
        }
        switch values.type {
        case .bool: return { !values.bool(at: $0) && values.bool(at: $1) }
        case .int8: return order(Int8.self)
        case .int16: return order(Int16.self)
        case .uint8: return order(UInt8.self)
        case .uint16: return order(UInt16.self)
        case .uint32: return order(UInt32.self)
        case .uint64: return order(UInt64.self)
        case .float32: return order(Float.self)
        case .int32, .date32: return order(Int32.self)
        case .int64, .timestamp: return order(Int64.self)
        case .decimal128: return order(Int128.self)
        case .float64: return order(Double.self)
        case .utf8, .binary, .fixedSizeBinary:
            return { row, other in
                values.withBytes(at: row) { bytes in
                    values.withBytes(at: other) { bytes.lexicographicallyPrecedes($0) }
                }
            }
        default: return nil
        }
    }

    static func numbers<Number: BitwiseCopyable>(of array: ArrowArray) -> [Number] {
        array.values.withUnsafeBytes { bytes in
            (array.offset..<array.offset + array.length).map {
                bytes.loadUnaligned(fromByteOffset: $0 * MemoryLayout<Number>.size, as: Number.self)
            }
        }
    }
}
