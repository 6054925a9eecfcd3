internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore
internal import NIOConcurrencyHelpers

/// Verifies one of a node's files at a time, and starts the repair of those that are damaged.
struct FileVerifier: Sendable {
    typealias Finding = (byteCount: Int, damage: [String])

    let node: NodeContext
    let host: any RaftFilesHost
    let worker: any BlockingWorker

    /// What the node needs now, in ascending order.
    func items() async throws -> [ScrubItem] {
        let shards: [ScrubItem] = (0..<(node.raft.shards?.count ?? 0)).map { .shardSnapshot($0) }
        let segments: [ScrubItem] = try await host.logSegments().map { .logSegment($0.number) }
        let names: [String] = try await worker.run { node.database.storage.scrub?.names ?? [] }
        return [.rootSnapshot] + shards + segments + names.map(ScrubItem.tableFile)
    }

    /// Nil if the node no longer needs the file.
    func verify(_ item: ScrubItem) async throws -> Finding? {
        switch item {
        case .rootSnapshot: return try await verifySnapshot(of: nil)
        case .shardSnapshot(let shard): return try await verifySnapshot(of: shard)
        case .logSegment(let number): return try await verifySegment(number)
        case .tableFile(let name):
            return try await worker.run { try node.database.storage.scrub?.verify(name) }
        }
    }

    private func verifySnapshot(of shard: Int?) async throws -> Finding? {
        let (index, store): (RaftIndex?, SnapshotStore) = try await host.withGroup(of: shard) {
            driver, store, _ in
            (driver.neededSnapshotIndex, store)
        }
        guard let index else { return nil }
        let (byteCount, damage): (Int, String?) = try await worker.run {
            // The first attempt may have met a snapshot as it was being replaced.
            if let first = try? store.scrub(covering: index), first.damage == nil { return first }
            return try store.scrub(covering: index)
        }
        guard let damage else { return (byteCount, []) }
        return try await host.withGroup(of: shard) { driver, _, now -> Finding? in
            guard driver.neededSnapshotIndex == index else { return nil }
            driver.snapshotDamaged(index: index, now: now)
            return (byteCount, [damage])
        }
    }

    private func verifySegment(_ number: UInt64) async throws -> Finding? {
        var (byteCount, damage): (Int?, RaftError?) = (nil, nil)
        if let segment = try await segment(number) {
            (byteCount, damage) = (segment.byteCount, try await worker.run { try segment.damage() })
        }
        guard let byteCount, let damage, try await segment(number) != nil else {
            node.scrubStatus.withLockedValue { _ = $0.damagedSegments.remove(number) }
            return byteCount.map { ($0, []) }
        }
        node.scrubStatus.withLockedValue { _ = $0.damagedSegments.insert(number) }
        if try await LogRepair(node: node, host: host).repair(segment: number, damage) {
            node.scrubStatus.withLockedValue { _ = $0.damagedSegments.remove(number) }
        }
        return (byteCount, [damage.message])
    }

    private func segment(_ number: UInt64) async throws -> DurableRaftLog.Segment? {
        try await host.logSegments().first { $0.number == number }
    }
}
