import MarbleArrow
import MarbleQuery

/// The hashes by which the rows of a batch are looked up in the indexes of many files.
///
/// A file gets only those within its bounds of the first indexed column. If that column grows with time, as IDs and timestamps do,
/// each row is thus looked up in about one file, however many the table has.
struct IndexProbes {
    private let column: Int
    /// The first column's key bytes, ascending; nil for floats, whose bounds don't cover all bits of equal values.
    private let values: [[UInt8]]?
    /// By ascending hash. `place` is the position of the row's value in `values`.
    private let probes: [(hash: UInt32, place: Int)]

    /// - Parameter columns: the index's, in which the rows have no nulls.
    init(_ rows: ArrowRecordBatch, columns: [Int]) {
        column = columns[0]
        var entries: [RankedRow] = []
        IndexValues(of: rows, columns: columns).appendHashes(to: &entries)
        let first: IndexValues = IndexValues(of: rows, columns: [column])
        let sorted: [(value: [UInt8], hash: UInt32)] = entries.map {
            (value: first[Int($0.row)] ?? [], hash: UInt32($0.rank))
        }.sorted { $0.value.lexicographicallyPrecedes($1.value) }
        values = rows.columns[column].type.isFloatingPoint ? nil : sorted.map(\.value)
        probes = sorted.enumerated().map { (hash: $1.hash, place: $0) }.sorted { $0.hash < $1.hash }
    }

    /// The hashes of the rows that some stored chunks may have: ascending, without repetitions.
    func hashes(for chunks: [ChunkRows]) -> [UInt32] {
        let places: Range<Int> = places(in: chunks)
        var hashes: [UInt32] = []
        for probe in probes where places.contains(probe.place) && probe.hash != hashes.last {
            hashes.append(probe.hash)
        }
        return hashes
    }

    private func places(in chunks: [ChunkRows]) -> Range<Int> {
        guard let values else { return probes.indices }
        var (start, end): (Int, Int) = (values.count, 0)
        for chunk in chunks {
            guard let bounds = chunk.statistics?[column], let minimum = bounds.minimum,
                let maximum = bounds.maximum
            else { return probes.indices }
            let first: Int = values.indices.partitionPoint {
                !values[$0].lexicographicallyPrecedes(minimum)
            }
            let last: Int = values.indices.partitionPoint {
                maximum.lexicographicallyPrecedes(values[$0])
            }
            (start, end) = (min(start, first), max(end, last))
        }
        return start..<max(start, end)
    }
}
