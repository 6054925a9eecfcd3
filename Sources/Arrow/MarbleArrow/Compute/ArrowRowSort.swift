/// Sorts rows by the values of columns. Rows in which all of them are equal keep their order.
struct ArrowRowSort {
    struct Column {
        let ranks: ArrowValueRanks
        let isDescending: Bool
        let nullsFirst: Bool

        init(_ array: ArrowArray, isDescending: Bool, nullsFirst: Bool) throws(ArrowError) {
            ranks = try ArrowValueRanks(array)
            self.isDescending = isDescending
            self.nullsFirst = nullsFirst
        }
    }

    /// Neighbouring rows that are equal in all columns and words before these.
    private struct Part {
        var rows: Range<Int>
        var column: Int
        var word: Int
    }

    private let columns: [Column]
    private(set) var rows: [RankedRow]
    /// Where rows begin that differ from the one before.
    private var isFirst: [Bool]

    /// Sorts the rows of columns, at least one, which are of equal length.
    init(_ columns: [Column]) throws(ArrowError) {
        self.columns = columns
        let count = columns[0].ranks.array.length
        rows = (0..<count).map { RankedRow(rank: 0, row: UInt32($0)) }
        isFirst = [Bool](repeating: false, count: count)
        var scratch = rows
        rows.withUnsafeMutableBufferPointer { rows in
            scratch.withUnsafeMutableBufferPointer { scratch in
                var parts = [Part(rows: 0..<count, column: 0, word: 0)]
                while let part = parts.popLast() {
                    Self.sort(part, columns, rows, scratch, &isFirst, &parts)
                }
            }
        }
    }

    /// Sorts a part by one word, and appends those parts of it that another one has to sort.
    private static func sort(
        _ part: Part, _ columns: [Column], _ rows: UnsafeMutableBufferPointer<RankedRow>,
        _ scratch: UnsafeMutableBufferPointer<RankedRow>, _ isFirst: inout [Bool],
        _ parts: inout [Part]
    ) {
        var range = part.rows
        if range.isEmpty { return }
        isFirst[range.lowerBound] = true
        guard part.column < columns.count, range.count > 1 else { return }
        let column = columns[part.column]
        if part.word == 0, column.ranks.mayBeNull {
            let nulls = partitionNulls(range, column, rows, scratch)
            parts.append(Part(rows: nulls, column: part.column + 1, word: 0))
            range =
                column.nullsFirst
                ? nulls.upperBound..<range.upperBound : range.lowerBound..<nulls.lowerBound
            if range.isEmpty { return }
            isFirst[range.lowerBound] = true
        }
        let sorted = UnsafeMutableBufferPointer(rebasing: rows[range])
        let mask: UInt64 = column.isDescending ? .max : 0
        var position = 0
        column.ranks.forEach(sorted.lazy.map { Int($0.row) }, word: part.word) { _, rank in
            sorted[position].rank = rank ^ mask
            position += 1
        }
        RadixSort.sort(sorted, scratch: UnsafeMutableBufferPointer(rebasing: scratch[range]))
        let isLast = part.column + 1 == columns.count
        var start = 0
        while start < sorted.count {
            let rank = sorted[start].rank
            var end = start + 1
            while end < sorted.count, sorted[end].rank == rank { end += 1 }
            let equal = range.lowerBound + start..<range.lowerBound + end
            isFirst[equal.lowerBound] = true
            if equal.count > 1, equal.count <= Self.fewRowCountMax {
                let next = Part(rows: equal, column: part.column, word: part.word)
                sortFew(next, columns, rows, &isFirst)
            } else if equal.count > 1 {
                if column.ranks.continues(behind: part.word, rank: rank ^ mask) {
                    parts.append(Part(rows: equal, column: part.column, word: part.word + 1))
                } else if !isLast {
                    parts.append(Part(rows: equal, column: part.column + 1, word: 0))
                }
            }
            start = end
        }
    }

    /// So many rows are compared with each other, rather than made a part of their own.
    private static let fewRowCountMax = 16

    /// Sorts a few rows by the word of a part, and by all behind it.
    private static func sortFew(
        _ part: Part, _ columns: [Column], _ rows: UnsafeMutableBufferPointer<RankedRow>,
        _ isFirst: inout [Bool]
    ) {
        for end in part.rows.dropFirst() {
            let row = rows[end]
            var place = end
            while place > part.rows.lowerBound,
                order(row, rows[place - 1], part, columns) < 0
            {
                rows[place] = rows[place - 1]
                place -= 1
            }
            rows[place] = row
        }
        for place in part.rows.dropFirst()
        where order(rows[place - 1], rows[place], part, columns) != 0 { isFirst[place] = true }
    }

    /// Negative if a row comes before another one, zero if they are equal.
    private static func order(
        _ left: RankedRow, _ right: RankedRow, _ part: Part, _ columns: [Column]
    ) -> Int {
        let (left, right) = (Int(left.row), Int(right.row))
        var word = part.word
        for column in columns[part.column...] {
            let ranks = column.ranks
            if word == 0, ranks.mayBeNull {
                let (isNull, isOtherNull) = (ranks.isNull(left), ranks.isNull(right))
                if isNull != isOtherNull { return isNull == column.nullsFirst ? -1 : 1 }
                if isNull { continue }
            }
            while true {
                let (rank, other) = (ranks.rank(left, word: word), ranks.rank(right, word: word))
                if rank != other { return (rank < other) != column.isDescending ? -1 : 1 }
                guard ranks.continues(behind: word, rank: rank) else { break }
                word += 1
            }
            word = 0
        }
        return 0
    }

    /// Puts nulls to one end, and returns where they are.
    private static func partitionNulls(
        _ range: Range<Int>, _ column: Column, _ rows: UnsafeMutableBufferPointer<RankedRow>,
        _ scratch: UnsafeMutableBufferPointer<RankedRow>
    ) -> Range<Int> {
        var nullCount = 0
        var kept = range.lowerBound
        for position in range {
            let row = rows[position]
            if column.ranks.isNull(Int(row.row)) {
                scratch[nullCount] = row
                nullCount += 1
            } else {
                rows[kept] = row
                kept += 1
            }
        }
        let nulls: Range<Int>
        if column.nullsFirst {
            for position in stride(from: kept - 1, through: range.lowerBound, by: -1) {
                rows[position + nullCount] = rows[position]
            }
            nulls = range.lowerBound..<range.lowerBound + nullCount
        } else {
            nulls = kept..<range.upperBound
        }
        for (position, null) in zip(nulls, 0..<nullCount) { rows[position] = scratch[null] }
        return nulls
    }

    /// Calls `body` with the rows that are equal in all columns, in the order of their values.
    func forEachGroup(_ body: (ArraySlice<RankedRow>) -> Void) {
        var start = 0
        while start < rows.count {
            var end = start + 1
            while end < rows.count, !isFirst[end] { end += 1 }
            body(rows[start..<end])
            start = end
        }
    }

    /// Whether the first column is null in a row.
    func isNull(_ row: Int) -> Bool { columns[0].ranks.isNull(row) }

    /// The rows in their order, to be gathered.
    var order: ArrowRunList {
        var order = ArrowRunList()
        for row in rows { order.append(source: 0, Int(row.row)..<Int(row.row) + 1) }
        return order
    }
}
