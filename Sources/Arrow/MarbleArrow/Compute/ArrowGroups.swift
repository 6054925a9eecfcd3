/// Which group each row belongs to, and what is made of the rows of each.
struct ArrowGroups {
    /// How many there are.
    let count: Int
    /// The first row of each group; none where there are no rows.
    let firstRows: [UInt32]
    private let numbers: [UInt32]

    init(_ keys: [ArrowArray], rowCount: Int) {
        let values = ArrowDistinctValues(rowsOf: keys, count: rowCount)
        numbers = values.numbers
        // All rows together are a group even if there are none.
        count = keys.isEmpty ? 1 : values.count
        var firstRows: [UInt32] = []
        firstRows.reserveCapacity(count)
        for (row, number) in values.numbers.enumerated() where number == firstRows.count {
            firstRows.append(UInt32(row))
        }
        self.firstRows = firstRows
    }

    /// - Parameter column: nil for the number of rows.
    func aggregate(
        _ kind: ArrowAggregate.Kind, _ column: ArrowArray?
    ) throws(ArrowError) -> ArrowArray {
        guard let column else {
            var counts = [Int64](repeating: 0, count: count)
            for number in numbers { counts[Int(number)] += 1 }
            return try ArrowArray(counts)
        }
        switch kind {
        case .rowCount, .valueCount: return try ArrowArray(valueCounts(column))
        case .distinctCount: return try ArrowArray(distinctCounts(column))
        case .sum, .mean: return try total(column.decodingStandIns(), isMean: kind == .mean)
        case .min, .max: return try column.taking(extremes(column, kind == .max), name: "")
        case .first:
            var rows = [Int?](repeating: nil, count: count)
            forEachValue(column) { row, group in if rows[group] == nil { rows[group] = row } }
            return try column.taking(rows, name: "")
        case .last:
            var rows = [Int?](repeating: nil, count: count)
            forEachValue(column) { row, group in rows[group] = row }
            return try column.taking(rows, name: "")
        }
    }

    /// Calls `body` with each row whose value isn't null, and with its group.
    @inline(__always)
    private func forEachValue(_ column: ArrowArray, _ body: (_ row: Int, _ group: Int) -> Void) {
        if column.nullCount == 0, column.type.valueType == column.type {
            for row in 0..<column.length { body(row, Int(numbers[row])) }
        } else if column.type.valueType == column.type {
            for row in 0..<column.length where !column.isNullUnchecked(row) {
                body(row, Int(numbers[row]))
            }
        } else {
            let shared = column.sharedValues
            column.forEachStandIn { row, value in
                if !shared.isNull(value) { body(row, Int(numbers[row])) }
            }
        }
    }

    private func valueCounts(_ column: ArrowArray) -> [Int64] {
        var counts = [Int64](repeating: 0, count: count)
        forEachValue(column) { _, group in counts[group] += 1 }
        return counts
    }

    private func distinctCounts(_ column: ArrowArray) -> [Int64] {
        let values = ArrowDistinctValues(column)
        var pairs = NumberedKeys()
        var counts = [Int64](repeating: 0, count: count)
        for (row, value) in values.numbers.enumerated() where value != values.null {
            let known = pairs.count
            _ = pairs.number(UInt64(numbers[row]) << 32 | UInt64(value))
            if pairs.count > known { counts[Int(numbers[row])] += 1 }
        }
        return counts
    }

    // MARK: Least and greatest values

    /// The row of the least or greatest value of each group.
    private func extremes(_ column: ArrowArray, _ isMax: Bool) throws(ArrowError) -> [Int?] {
        let ranks = try ArrowValueRanks(column)
        var rows = [Int?](repeating: nil, count: count)
        let mask: UInt64 = isMax ? .max : 0
        switch ranks.kind {
        case .number, .standIn:
            let isFloat = column.type.isFloat
            var best = [UInt64](repeating: .max, count: count)
            let present = (0..<column.length).lazy.filter { !ranks.isNull($0) }
            ranks.forEach(present, word: 0) { row, rank in
                let group = Int(numbers[row])
                // What is not a number loses against all that are.
                let place =
                    isFloat && rank == ArrowValueRanks.notANumber ? UInt64.max : rank ^ mask
                if place < best[group] || rows[group] == nil {
                    best[group] = place
                    rows[group] = row
                }
            }
        case .wide, .bytes:
            forEachValue(column) { row, group in
                guard let best = rows[group] else {
                    rows[group] = row
                    return
                }
                var word = 0
                while true {
                    let (rank, other) = (
                        ranks.rank(row, word: word), ranks.rank(best, word: word)
                    )
                    if rank != other {
                        if (rank < other) != isMax { rows[group] = row }
                        return
                    }
                    guard ranks.continues(behind: word, rank: rank) else { return }
                    word += 1
                }
            }
        }
        return rows
    }

    // MARK: Sums

    private func total(_ column: ArrowArray, isMean: Bool) throws(ArrowError) -> ArrowArray {
        let type = column.type
        switch type {
        case .float16, .float32, .float64:
            let sums = floatSums(column)
            return try isMean ? means(column) { sums[$0] } : values(column, .float64) { sums[$0] }
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64:
            let sums = integerSums(column)
            if isMean { return try means(column) { Double(sums[$0]) } }
            return try type == .bool || type.physicalType.isUnsigned
                ? values(column, .uint64) { sums[$0] } : values(column, .int64) { sums[$0] }
        case .duration, .timestamp:
            if !isMean, case .timestamp = type { throw Self.untotalled("sum", type) }
            let sums = integerSums(column)
            guard isMean else { return try values(column, type) { sums[$0] } }
            let counts = valueCounts(column)
            return try values(column, type) { group in
                let (quotient, rest) = sums[group].quotientAndRemainder(
                    dividingBy: Int128(counts[group]))
                return quotient + (rest.magnitude * 2 >= counts[group] ? rest.signum() : 0)
            }
        case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale),
            .decimal256(_, let scale):
            let sums = try decimalSums(column)
            if isMean {
                return try means(column) {
                    Double("\(sums[$0])e\(-scale)") ?? .nan
                }
            }
            let isWide = if case .decimal256 = type { true } else { false }
            return try decimals(
                column, sums,
                isWide
                    ? .decimal256(precision: 76, scale: scale)
                    : .decimal128(precision: 38, scale: scale))
        default: throw Self.untotalled(isMean ? "mean" : "sum", type)
        }
    }

    /// The sum of each group, without the errors of rounding that many additions gather (Neumaier's variant of Kahan's summation).
    private func floatSums(_ column: ArrowArray) -> [Double] {
        var sums = [SIMD2<Double>](repeating: .zero, count: count)
        @inline(__always)
        func add(_ value: Double, _ group: Int) {
            let sum = sums[group].x
            let next = sum + value
            let isSumLarger = sum.magnitude >= value.magnitude
            let lost = isSumLarger ? (sum - next) + value : (value - next) + sum
            sums[group] = SIMD2(next, sums[group].y + lost)
        }
        if column.physicalType == .float64 {
            forEachValue(column) { row, group in
                add(Double(bitPattern: column.load(UInt64.self, row)), group)
            }
        } else {
            forEachValue(column) { row, group in add(column.double(at: row), group) }
        }
        // Infinities have lost nothing that could be told.
        return sums.map { $0.x.isFinite ? $0.x + $0.y : $0.x }
    }

    private func integerSums(_ column: ArrowArray) -> [Int128] {
        var sums = [Int128](repeating: 0, count: count)
        switch column.physicalType {
        case .bit:
            forEachValue(column) { row, group in sums[group] += column.bool(at: row) ? 1 : 0 }
        case .int64:
            forEachValue(column) { row, group in sums[group] += Int128(column.load(Int64.self, row))
            }
        case .uint64:
            forEachValue(column) { row, group in
                sums[group] += Int128(column.load(UInt64.self, row))
            }
        default:
            forEachValue(column) { row, group in sums[group] += Int128(column.int64(at: row)) }
        }
        return sums
    }

    private func decimalSums(_ column: ArrowArray) throws(ArrowError) -> [ArrowInt256] {
        var sums = [ArrowInt256](repeating: ArrowInt256(0), count: count)
        var isExceeded = false
        forEachValue(column) { row, group in
            let value = column.decimal256(at: row)
            let (low, carry) = sums[group].low.addingReportingOverflow(value.low)
            let (high, overflow) = sums[group].high.addingReportingOverflow(value.high)
            let (carried, overflowCarried) = high.addingReportingOverflow(carry ? 1 : 0)
            isExceeded = isExceeded || overflow != overflowCarried
            sums[group] = ArrowInt256(high: carried, low: low)
        }
        if isExceeded { throw Self.tooLarge(column.type) }
        return sums
    }

    // MARK: Results

    private static func untotalled(_ what: String, _ type: ArrowType) -> ArrowError {
        ArrowError(.invalidArgument, "the \(what) of \(type) values can't be computed")
    }

    private static func tooLarge(_ type: ArrowType) -> ArrowError {
        ArrowError(.limitExceeded, "the sum overflows \(type); convert the column to float64 first")
    }

    /// Numbers for the groups that have values, and nulls for the others.
    private func values(
        _ column: ArrowArray, _ type: ArrowType, _ sum: (Int) -> Int128
    ) throws(ArrowError) -> ArrowArray {
        let builder = ArrowColumnBuilder(type, expectedCount: count)
        for (group, count) in valueCounts(column).enumerated() {
            if count == 0 {
                builder.appendNull()
            } else if type == .uint64, let value = UInt64(exactly: sum(group)) {
                builder.append(value)
            } else if let value = Int64(exactly: sum(group)) {
                builder.append(value)
            } else {
                throw Self.tooLarge(type)
            }
        }
        return try builder.makeArray()
    }

    private func values(
        _ column: ArrowArray, _ type: ArrowType, _ sum: (Int) -> Double
    ) throws(ArrowError) -> ArrowArray {
        let builder = ArrowColumnBuilder(type, expectedCount: count)
        for (group, count) in valueCounts(column).enumerated() {
            if count == 0 { builder.appendNull() } else { builder.append(sum(group)) }
        }
        return try builder.makeArray()
    }

    private func means(
        _ column: ArrowArray, _ sum: (Int) -> Double
    ) throws(ArrowError) -> ArrowArray {
        let counts = valueCounts(column)
        return try values(column, .float64) { sum($0) / Double(counts[$0]) }
    }

    private func decimals(
        _ column: ArrowArray, _ sums: [ArrowInt256], _ type: ArrowType
    ) throws(ArrowError) -> ArrowArray {
        let limit = ArrowInt256.powerOfTen(type == .decimal256(precision: 76, scale: 0) ? 76 : 38)
        let builder = ArrowColumnBuilder(type, expectedCount: count)
        for (group, count) in valueCounts(column).enumerated() {
            if count == 0 {
                builder.appendNull()
                continue
            }
            guard limit.negated < sums[group], sums[group] < limit else {
                throw Self.tooLarge(type)
            }
            builder.append(decimal: sums[group])
        }
        return try builder.makeArray()
    }
}

extension ArrowPhysicalType {
    fileprivate var isUnsigned: Bool {
        switch self {
        case .uint8, .uint16, .uint32, .uint64: true
        default: false
        }
    }
}

extension ArrowArray {
    /// The values at these rows, and a null for each nil, copied into memory of their own.
    func taking(_ rows: [Int?], name: String) throws(ArrowError) -> ArrowArray {
        let null = ArrowColumnBuilder(type)
        null.appendNull()
        var runs = ArrowRunList()
        for row in rows {
            if let row {
                runs.append(source: 0, row..<row + 1)
            } else {
                runs.append(source: 1, 0..<1)
            }
        }
        let sources = rows.contains(nil) ? [self, try null.makeArray()] : [self]
        return try ArrowGatherKernel(
            type: type, sources: sources, runs: runs.runs, rowCount: runs.rowCount
        ).run(name: name)
    }

    /// The values themselves, where a dictionary or runs stand for them.
    fileprivate func decodingStandIns() throws(ArrowError) -> ArrowArray {
        guard type.valueType != type else { return self }
        var rows = [Int?](repeating: nil, count: length)
        forEachStandIn { rows[$0] = $1 }
        return try sharedValues.taking(rows, name: "").decodingStandIns()
    }
}
