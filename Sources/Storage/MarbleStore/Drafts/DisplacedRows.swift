import Synchronization

/// Finds the rows of a store that have the keys of staged rows, and remembers the result for each chunk.
///
/// The search takes time in proportion to the staged rows. A node runs it in the background first, so that applying the commit
/// searches only the chunks that have appeared since. The result never depends on what is remembered.
package final class DisplacedRows: Sendable {
    /// The versions and row counts of the staged rows, and each searched chunk without the displaced rows.
    private typealias Searched = (stamp: [UInt64], chunks: [ObjectIdentifier: RowChunk])

    /// By shard.
    private let searched: Mutex<[Int: Searched]> = Mutex([:])

    package init() {}

    /// The chunks of the target that lose rows, as they are afterward.
    func survivors(
        in target: TableCapture, of staged: [TableCapture], shard: Int, noting lookups: KeyLookups?
    )
        throws(StoreError) -> [(place: Int, chunk: RowChunk)]
    {
        try searched.withLock { (searched) throws(StoreError) in
            let stamp: [UInt64] = staged.flatMap { [$0.version, UInt64($0.rowCount)] }
            let known: [ObjectIdentifier: RowChunk] =
                searched[shard]?.stamp == stamp ? searched[shard]?.chunks ?? [:] : [:]
            var rest: TableCapture = target
            for case (let place, let chunk?) in target.chunks.enumerated() {
                guard known[ObjectIdentifier(chunk.rows)] != nil else { continue }
                rest.chunks[place] = nil
                rest.rowCount -= chunk.liveCount
            }
            for rows in staged where rows.rowCount > 0 {
                try Self.remove(keysOf: rows, from: &rest, lookups)
            }
            var (chunks, survivors):
                ([ObjectIdentifier: RowChunk], [(place: Int, chunk: RowChunk)]) = ([:], [])
            for case (let place, let chunk?) in target.chunks.enumerated() {
                var left: RowChunk = rest.chunks[place] ?? chunk
                if let earlier = known[ObjectIdentifier(chunk.rows)]?.liveness {
                    left.keep(earlier.words)
                }
                chunks[ObjectIdentifier(chunk.rows)] = left
                if left.liveCount < chunk.liveCount { survivors.append((place, left)) }
            }
            searched[shard] = (stamp, chunks)
            return survivors
        }
    }

    /// Looks up the keys of the smaller side in the larger one.
    private static func remove(
        keysOf staged: TableCapture, from target: inout TableCapture, _ lookups: KeyLookups?
    ) throws(StoreError) {
        var extent: ScanExtent = ScanExtent()
        if target.rowCount <= staged.rowCount {
            for case (let place, let chunk?) in target.chunks.enumerated() where chunk.liveCount > 0
            {
                let found: [KeyedTable.Place?] = try staged.places(
                    of: chunk.rows.readKeys(), extent: &extent, noting: lookups)
                _ = target.kill(
                    found.indices.map {
                        found[$0] == nil ? nil : KeyedTable.Place(chunk: UInt32(place), row: $0)
                    })
            }
            return
        }
        for case let chunk? in staged.chunks where chunk.liveCount > 0 {
            var found: [KeyedTable.Place?] = try target.places(
                of: chunk.rows.readKeys(), extent: &extent, noting: lookups)
            for row in found.indices where !chunk.isLive(row) { found[row] = nil }
            _ = target.kill(found)
        }
    }
}
