/// Decides which runs of a table are merged, by numbers that are the same on all replicas.
///
/// Runs of a similar size are merged, eight at a time, so a row is written again about once for each factor of
/// eight by which the table is larger than a run; and those of which most rows are dead, or which have
/// dropped columns.
struct MergePolicy {
    struct Run {
        var id: UInt64
        var rowCount: Int
        var liveCount: Int
        var sealCount: Int
        var hasDroppedColumns: Bool = false
    }

    /// How many runs of a similar size there may be.
    static let fanout = 8

    /// The runs to merge, in their order; empty if there is nothing to do.
    ///
    /// - Parameter sealCount: how often the table was sealed.
    static func choose(_ runs: [Run], sealCount: Int) -> [UInt64] {
        // Rows that were sealed a moment ago are still being written.
        // A run without rows goes when its job has ended, which is at another time on each node.
        let settled = runs.filter { $0.sealCount < sealCount && $0.rowCount > 0 }
        var classes: [Int: [Run]] = [:]
        for run in settled { classes[sizeClass(run.liveCount), default: []].append(run) }
        for (_, similar) in classes.sorted(by: { $0.key < $1.key }) where similar.count >= fanout {
            return similar.map(\.id)
        }
        if let hollow = settled.first(where: { $0.liveCount < $0.rowCount / 2 }) {
            return [hollow.id]
        }
        return settled.first(where: \.hasDroppedColumns).map { [$0.id] } ?? []
    }

    /// All runs that have rows, if that makes them fewer, or spares dead rows or dropped columns.
    static func all(_ runs: [Run]) -> [UInt64] {
        let filled = runs.filter { $0.rowCount > 0 }
        let isTidy =
            filled.count < 2
            && filled.allSatisfy { $0.liveCount == $0.rowCount && !$0.hasDroppedColumns }
        return isTidy ? [] : filled.map(\.id)
    }

    /// How many times larger than a run of sealed memory, in factors of eight.
    static func sizeClass(_ rowCount: Int) -> Int {
        var sizeClass = 0
        var limit = 1 << 17
        while rowCount > limit {
            limit *= fanout
            sizeClass += 1
        }
        return sizeClass
    }
}
