internal import MarbleArrow
internal import MarbleQuery

/// Narrows the search for rows by value to the few rows of each chunk that can be identical to one of them.
///
/// Replicas have different indexes, and find the same rows with or without them.
struct RowCandidates {
    /// Testing fewer rows takes no longer than a lookup.
    private static let memoryRowCountMin: Int = 64

    private let sought: RowIndex
    private let capture: TableCapture
    /// By place: the candidates that an index file has, and the columns of that index. It lacks the rows with nulls in them.
    private var indexed: [[Int]?]
    private var indexedColumns: [[Int]?]
    private var identityProbes: [UInt32]?

    init(for sought: RowIndex, in capture: TableCapture) {
        (self.sought, self.capture) = (sought, capture)
        indexed = Array(repeating: nil, count: capture.chunks.count)
        indexedColumns = indexed
        let rows = sought.rows
        var probes: [[Int]: IndexProbes] = [:]
        for (file, places) in capture.placedFiles where rows.rowCount <= file.rowCount / 16 {
            let usable = file.indexes.all.filter { index in
                index.subject.columns.allSatisfy { $0 < rows.columns.count }
                    && capture.storedPositions(of: index.subject.columns, at: places)
                        == index.subject.columns
            }
            guard
                let index = usable.max(by: { $0.subject.columns.count < $1.subject.columns.count }),
                case let columns = index.subject.columns,
                let own = probes[columns] ?? Self.probes(for: rows, columns: columns)
            else { continue }
            probes[columns] = own
            guard let found = try? index.rows(with: own.hashes(for: index)) else { continue }
            capture.distribute(found, of: index, over: places, in: &indexed)
            for place in places { indexedColumns[Int(place)] = columns }
        }
    }

    /// The probes for the rows that have no null in the columns.
    private static func probes(for rows: ArrowRecordBatch, columns: [Int]) -> IndexProbes? {
        let values = rows.select(columns)
        let nullable = values.columns.filter { $0.nullCount > 0 }
        guard !nullable.isEmpty else { return IndexProbes(rows, columns: columns) }
        let whole = (0..<rows.rowCount).filter { row in !nullable.contains { $0.isNull(row) } }
        return (try? values.take(rows: whole)).map {
            IndexProbes($0, columns: Array(columns.indices))
        }
    }

    /// The live candidates of a chunk, ascending; nil if all its rows must be compared.
    mutating func rows(at place: Int) throws(StoreError) -> [Int]? {
        guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { return [] }
        guard chunk.rows.stored != nil else {
            guard chunk.liveCount >= max(Self.memoryRowCountMin, 4 * sought.rows.rowCount) else {
                return nil
            }
            return try lookUp(in: chunk, nullColumns: nil)
        }
        guard let found = indexed[place], let columns = indexedColumns[place] else { return nil }
        let mayHaveNulls = columns.contains { column in
            sought.rows.columns[column].nullCount > 0
                && chunk.rows.statistics?[column]?.nullCount != 0
        }
        guard mayHaveNulls else { return found }
        return try lookUp(in: chunk, nullColumns: columns).map { (found + $0).sorted() }
    }

    private mutating func lookUp(in chunk: RowChunk, nullColumns: [Int]?) throws(StoreError)
        -> [Int]?
    {
        let probes = identityProbes ?? IndexProbes.distinct(sought.hashes.map(IdentityIndex.probe))
        identityProbes = probes
        return try chunk.rows.identityIndex(nullColumns: nullColumns)?.rows(with: probes)?
            .filter(chunk.isLive)
    }
}
