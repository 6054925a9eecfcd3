/// The rows that a table has found for the keys of a write, in order to journal them. The write itself then needn't search again.
struct LocatedRows {
    private let keys: ChunkKeys
    private let version: UInt64
    private let rowCount: Int
    private let places: [KeyedTable.Place]
    /// The chunks of `places`, because a merge can reuse a place.
    private var chunks: [UInt32: ChunkRows] = [:]

    /// - Parameter places: those of all live rows with the keys.
    init(keys: ChunkKeys, places: [KeyedTable.Place], in capture: TableCapture) {
        (self.keys, self.places) = (keys, places)
        (version, rowCount) = (capture.version, capture.rowCount)
        for place in places where chunks[place.chunk] == nil {
            chunks[place.chunk] = capture.chunks[Int(place.chunk)]?.rows
        }
    }

    /// The places of all live rows with some keys; nil unless those are the same keys, and no row has changed or moved.
    func places(of sought: ChunkKeys, in capture: TableCapture) -> [KeyedTable.Place]? {
        let isCurrent =
            capture.version == version && capture.rowCount == rowCount
            && chunks.allSatisfy { capture.chunks.dropFirst(Int($0.key)).first??.rows === $0.value }
        return isCurrent && sought == keys ? places : nil
    }
}
