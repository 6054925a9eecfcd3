import MarbleArrow
import MarbleQuery

/// Finds the rows that may meet a condition, with an index whose columns the condition limits to a few values.
///
/// It never waits for an index file: nothing is known of a file whose index is missing or damaged.
struct IndexLookup {
    /// A wider range of integers is scanned.
    private static let rangeCountMax: Int = 1000
    /// Testing fewer rows takes no longer than hashing them.
    private static let memoryRowCountMin: Int = 256
    /// A value that more than one of so many rows have is found faster by a scan.
    private static let selectivityMin: Int = 16

    private let columns: [Int]
    private let probes: IndexProbes
    /// Whether the condition also limits columns outside the index.
    private let hasOtherColumns: Bool

    /// Chooses the index with the most columns. Nil if none fits.
    ///
    /// - Parameter indexes: the columns of each index, the preferred one first.
    init?(_ condition: RowCondition, indexes: [[Int]], schema: ArrowSchema) {
        var best: (columns: [Int], values: Values)?
        for columns in indexes
        where columns.count > best?.columns.count ?? 0
            && columns.allSatisfy(condition.columns.contains)
        {
            if let values = Self.values(of: columns, condition, schema) { best = (columns, values) }
        }
        guard let best else { return nil }
        columns = best.columns
        hasOtherColumns = !condition.columns.allSatisfy(best.columns.contains)
        let (all, firsts): Values = best.values
        probes = IndexProbes(
            hashes: all.map(IndexValues.hash),
            firsts: ChunkKeys(all.indices.map { firsts[$0 * firsts.count / all.count] }),
            of: schema.fields[best.columns[0]].type)
    }

    /// By the places of the chunks: the live rows that may match, ascending; nil for a chunk that has to be scanned.
    ///
    /// - Parameters:
    ///   - files: gets the identities of the files whose indexes were used.
    ///   - mayMatch: false for a chunk that its statistics rule out, as a range of time does for most of a key's history.
    func candidates(
        in capture: TableCapture, files: inout [ObjectIdentifier],
        where mayMatch: (RowChunk) -> Bool
    ) throws(StoreError)
        -> [[Int]?]
    {
        var candidates = [[Int]?](repeating: nil, count: capture.chunks.count)
        for (file, places) in capture.placedFiles {
            guard let stored = capture.storedPositions(of: columns, at: places),
                let index = file.indexes[stored],
                !hasOtherColumns
                    || places.contains(where: { capture.chunks[Int($0)].map(mayMatch) == true })
            else { continue }
            let found: [Int]?
            do throws(HashIndex.Damage) { found = try rows(in: index) } catch {
                file.indexes.remove { $0 === index }
                continue
            }
            guard let found, let shared = file.chunks[0].stored?.file else { continue }
            files.append(ObjectIdentifier(shared))
            capture.distribute(found, of: index, over: places, in: &candidates)
        }
        for place in candidates.indices where candidates[place] == nil {
            guard let chunk = capture.chunks[place], chunk.rows.stored == nil,
                chunk.liveCount >= Self.memoryRowCountMin, !hasOtherColumns || mayMatch(chunk)
            else { continue }
            let index: HashIndex = try chunk.rows.index(on: columns)
            candidates[place] = (try? rows(in: index))?.filter(chunk.isLive)
        }
        return candidates
    }

    private func rows(in index: HashIndex) throws(HashIndex.Damage) -> [Int]? {
        try index.rows(
            with: probes.hashes(for: index),
            countMax: index.subject.rowCount / Self.selectivityMin + 1)
    }

    // MARK: Values

    /// Each of the first column's values begins equally many of all values, in the same order.
    private typealias Values = (all: [[UInt8]], firsts: [[UInt8]])

    /// The bytes of all values that some columns can have together; nil if they are too many.
    private static func values(of columns: [Int], _ condition: RowCondition, _ schema: ArrowSchema)
        -> Values?
    {
        var values: [[UInt8]] = [[]]
        var firsts: [[UInt8]]?
        for column in columns {
            let bounds: KeyBounds = condition.keyBounds([column])
            // Without a bound, a null may match too, and an index has none.
            guard bounds.points != nil || !bounds.lower.isEmpty || bounds.upper != nil else {
                return nil
            }
            guard let own = bounds.points ?? numbers(in: bounds, of: schema.fields[column].type),
                values.count * own.count <= QueryLimits.keyPointCountMax
            else { return nil }
            values = values.flatMap { start in own.map { start + $0 } }
            firsts = firsts ?? own
        }
        return firsts.map { (values, $0) }
    }

    /// The values of a short range of whole numbers, which is what a condition makes of a list of consecutive ones.
    private static func numbers(in bounds: KeyBounds, of type: ArrowType) -> [[UInt8]]? {
        guard !type.isFloatingPoint, let width = type.byteWidth, (1...16).contains(width),
            bounds.lower.count <= width, bounds.upper?.count ?? 0 <= width
        else { return nil }
        func number(_ bytes: [UInt8]) -> UInt128 {
            (0..<width).reduce(0) { $0 << 8 | UInt128($1 < bytes.count ? bytes[$1] : 0) }
        }
        // The upper bound may be exclusive, but a value too many does no harm.
        let first: UInt128 = number(bounds.lower)
        let last: UInt128 = number(bounds.upper ?? [UInt8](repeating: .max, count: width))
        guard first <= last, last - first < UInt128(rangeCountMax) else { return nil }
        return (0...Int(last - first)).map { offset in
            withUnsafeBytes(of: (first + UInt128(offset)).bigEndian) { Array($0.suffix(width)) }
        }
    }
}

extension TableCapture {
    /// Lists the live ones among some rows of a file's index by the places of their chunks.
    ///
    /// - Parameters:
    ///   - rows: ascending.
    ///   - places: those of the file's batches. Each gets a list, which may be empty.
    func distribute(
        _ rows: [Int], of index: HashIndex, over places: ArraySlice<UInt32>,
        in lists: inout [[Int]?]
    ) {
        for place in places { lists[Int(place)] = [] }
        var rest = rows.indices
        while let first = rest.first {
            let (batch, row) = index.locate(rows[first])
            let (start, end) = (rows[first] - row, index.subject.batchEnds[batch])
            let own = first..<rest.partitionPoint { rows[$0] >= end }
            rest = own.upperBound..<rest.upperBound
            let place = Int(places[places.startIndex + batch])
            guard let chunk = chunks[place] else { continue }
            var live: [Int] = []
            live.reserveCapacity(own.count)
            for position in own where chunk.isLive(rows[position] - start) {
                live.append(rows[position] - start)
            }
            lists[place] = live
        }
    }
}
