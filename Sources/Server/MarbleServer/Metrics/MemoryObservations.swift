internal import MarbleArrow
internal import MarbleFlight
internal import MarbleMetrics

/// The metrics of a node's memory account and buffers.
enum MemoryObservations {
    static func of(_ account: MemoryAccount) -> [MetricObservation] {
        of(account, pool: "clients", purposes: MemoryPurpose.allCases)
            + of(account.unread, pool: "unread", purposes: [.upload])
            + of(account.forwarded, pool: "forwarded", purposes: [.upload])
            + buffers
    }

    private static var buffers: [MetricObservation] {
        let heap = BufferHeap.shared
        return [("heap", heap.heapByteCount), ("files", heap.overflowByteCount)].map {
            MetricObservation("memory_buffer_bytes", Double($1), dimensions: [("place", $0)])
        }
    }

    private static func of(_ account: MemoryAccount, pool: String, purposes: [MemoryPurpose])
        -> [MetricObservation]
    {
        let ofPool: [(String, String)] = [("pool", pool)]
        var observations: [MetricObservation] = [
            MetricObservation(
                "memory_limit_bytes", Double(account.limitByteCount), dimensions: ofPool),
            MetricObservation("memory_waiters", Double(account.waiterCount), dimensions: ofPool),
        ]
        for usage in account.usage where purposes.contains(usage.purpose) {
            let dimensions = ofPool + [("purpose", usage.purpose.rawValue)]
            observations.append(
                MetricObservation(
                    "memory_reserved_bytes", Double(usage.byteCount), dimensions: dimensions))
            for (cause, count) in [("busy", usage.busyCount), ("too_large", usage.tooLargeCount)] {
                observations.append(
                    MetricObservation(
                        "memory_refusals", Double(count),
                        dimensions: dimensions + [("cause", cause)], isCounter: true))
            }
        }
        return observations
    }
}
