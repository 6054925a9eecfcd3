package import MarbleArrow
package import MarbleQuery
import Synchronization

/// What a query optimizer may assume about a column of some rows, dead ones included.
package struct ColumnOutline: Sendable {
    /// Without a minimum and a maximum only if all values are null.
    package private(set) var bounds: ColumnStatistics
    /// For strings, the size of the longest in bytes.
    package private(set) var lengthMax: Int = 0
    /// An estimate of the number of distinct strings; 0 if there is none.
    package private(set) var distinctCount: Int = 0

    /// An optimizer gains from strings that fit into an integer.
    private static let usefulLengthMax: Int = 15
    /// A smaller file is read to measure its strings. A larger one needs a dictionary.
    private static let measuredRowCountMax: Int = 4096

    /// Of no rows.
    init() { bounds = ColumnStatistics(minimum: nil, maximum: nil, nullCount: 0, rowCount: 0) }

    /// Nil if the column has no bounds, or strings that may be long.
    ///
    /// - Parameter chunks: one in memory, or all of a file.
    init?(_ position: Int, isText: Bool, of chunks: [ChunkRows]) {
        self.init()
        if isText, !measure(position, of: chunks) { return nil }
        for chunk in chunks {
            guard case let own?? = chunk.statistics(of: [position]).dropFirst(position).first,
                own.nullCount == own.rowCount || own.minimum != nil && own.maximum != nil
            else { return nil }
            widen(by: own)
        }
    }

    private mutating func measure(_ position: Int, of chunks: [ChunkRows]) -> Bool {
        guard let first = chunks.first else { return false }
        let isSmall: Bool =
            first.stored == nil || chunks.count == 1 && first.rowCount <= Self.measuredRowCountMax
        var values: ArrowArray?
        if isSmall {
            values = try? first.read(columns: [position]).columns[position]
        } else if let stored = first.storedPositions(of: [position])?.first {
            values = first.stored?.dictionary(of: stored)
            distinctCount = values?.length ?? 0
        }
        guard let values, case .variable(let width) = StoredLayout(values.type) else {
            return false
        }
        let offsets: ArrowBuffer = values.offsets
        for row in values.offset..<values.offset + values.length {
            let start: Int = offsets.offset(at: row, width: width)
            lengthMax = max(lengthMax, offsets.offset(at: row + 1, width: width) &- start)
            guard lengthMax <= Self.usefulLengthMax else { return false }
        }
        return true
    }

    mutating func formUnion(_ other: ColumnOutline) {
        lengthMax = max(lengthMax, other.lengthMax)
        distinctCount = max(distinctCount, other.distinctCount)
        widen(by: other.bounds)
    }

    private mutating func widen(by other: ColumnStatistics) {
        bounds.nullCount += other.nullCount
        bounds.rowCount += other.rowCount
        guard other.nullCount < other.rowCount, let least = other.minimum,
            let greatest = other.maximum
        else { return }
        if bounds.minimum.map(least.lexicographicallyPrecedes) ?? true { bounds.minimum = least }
        if bounds.maximum?.lexicographicallyPrecedes(greatest) ?? true { bounds.maximum = greatest }
    }
}

extension TableCapture {
    /// The outlines of some columns. Each file remembers its own, so the batches of a file are visited only once.
    package func outlines(of columns: [Int], in schema: ArrowSchema) -> [ColumnOutline?] {
        // A slice has batches of files, but not the runs that list those files.
        if runs.isEmpty, chunks.contains(where: { $0?.rows.stored != nil }) {
            return columns.map { _ in nil }
        }
        var all: [ColumnOutline?] = columns.map { _ in ColumnOutline() }
        func add(_ first: ChunkRows, group: () -> [ChunkRows]) {
            first.outlines.withLock { known in
                for (number, column) in columns.enumerated() where all[number] != nil {
                    if known[column] == nil {
                        let isText: Bool = schema.fields[column].type.isText
                        known[column] = .some(ColumnOutline(column, isText: isText, of: group()))
                    }
                    guard case let own?? = known[column] else {
                        all[number] = nil
                        continue
                    }
                    all[number]?.formUnion(own)
                }
            }
        }
        for part in runs.lazy.flatMap(\.parts) {
            var places: ArraySlice<UInt32> = part.places[...]
            for file in part.files ?? [] {
                add(rows(at: Int(places[places.startIndex]))) {
                    places.prefix(file.chunks.count).map { rows(at: Int($0)) }
                }
                places = places.dropFirst(file.chunks.count)
            }
        }
        for case let chunk? in chunks where chunk.liveCount > 0 && chunk.rows.stored == nil {
            add(chunk.rows) { [chunk.rows] }
        }
        return all
    }
}
