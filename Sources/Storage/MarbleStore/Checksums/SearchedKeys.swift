import MarbleArrow

/// The sorted keys of a file's batch during one lookup. Every result rests on bytes that this lookup has verified.
final class SearchedKeys {
    private let rows: CheckedRows
    private let columns: [Int]
    private var verifier: RowVerifier?

    /// So many neighboring keys are verified together, because they mostly share their blocks.
    private static let neighborCount: Int = 32

    /// - Parameter searchCount: how many searches are expected.
    init(_ chunk: ChunkRows, searchCount: Int = 1) throws(StoreError) {
        columns = chunk.keyColumns
        (rows, verifier) = try chunk.unverified(columns: chunk.keyColumns)
        try verifier?.expect(rangeCount: searchCount)
    }

    /// The first column, if it can be searched in place. It may be damaged, so the result must be passed to `confirm`.
    var unverifiedColumn: ArrowArray? { rows.searchable(columns[0]) }

    private var hasVerifiedAll: Bool { verifier?.hasVerifiedAll ?? true }

    func key(of row: Int) throws(StoreError) -> [UInt8] {
        try verifier?.verify(row..<row + 1)
        var key: [UInt8] = []
        try rows.appendKey(of: row, columns: columns, to: &key)
        return key
    }

    /// The first row of a range whose key is not less than some bytes.
    func firstRow(from key: UnsafeRawBufferPointer, in range: Range<Int>) throws(StoreError) -> Int
    {
        try rows.firstRow(from: key, columns: columns, in: verified(range, around: key)).row
    }

    func find(_ key: UnsafeRawBufferPointer, in range: Range<Int>) throws(StoreError) -> Int? {
        try rows.findKey(key, columns: columns, in: verified(range, around: key))
    }

    /// Verifies many matches of searches that have read `unverifiedColumn`, which is faster than `confirm` for each.
    func verify(matches: [Range<Int>]) throws(StoreError) { try verifier?.verify(all: matches) }

    /// The row with a key, given the result of a search that has read `unverifiedColumn`.
    ///
    /// Keys are unique, so an intact match is right whatever led to it. Without a match, the search is repeated on verified rows.
    func confirm(_ match: Int?, of key: UnsafeRawBufferPointer, in range: Range<Int>)
        throws(StoreError) -> Int?
    {
        if hasVerifiedAll { return match }
        guard let match else { return try find(key, in: range) }
        try verifier?.verify(match..<match + 1)
        return match
    }

    /// Takes the first steps of a binary search, and verifies the rows that remain.
    private func verified(_ range: Range<Int>, around key: UnsafeRawBufferPointer)
        throws(StoreError) -> Range<Int>
    {
        var rest = range
        while rest.count > Self.neighborCount, !hasVerifiedAll {
            let middle = rest.lowerBound + rest.count / 2
            let isLess = try self.key(of: middle).withUnsafeBytes { ChunkKeys.compare($0, key) < 0 }
            rest = isLess ? middle + 1..<rest.upperBound : rest.lowerBound..<middle + 1
        }
        try verifier?.verify(rest)
        return rest
    }
}
