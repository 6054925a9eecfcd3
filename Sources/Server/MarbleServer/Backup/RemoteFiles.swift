internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// Relays the table files of other nodes to `marble backup`, which may be able to reach only this node.
private struct RemoteFiles {
    let router: LeaderRouter

    /// Sends a file from the first node that has it. Files with the same name have the same bytes, so the next node continues
    /// where one fails.
    func relay(
        _ name: String, from start: UInt64, to writer: FlightWriter<FlightData>
    ) async throws {
        let file = RaftStateFile(name: name, byteCount: 0)
        var offset = start
        var unreachable: [RaftNodeID] = []
        for node in router.directory.candidates(for: likelyShard(of: name)) {
            var isWriting = false
            do {
                let parts = try await router.peers.client(of: node).doGet(
                    .stateFile(file, at: offset), options: router.peers.options())
                for try await part in parts {
                    isWriting = true
                    try await writer.write(part)
                    isWriting = false
                    offset += UInt64(part.dataBody.readableBytes)
                }
                return
            } catch {
                if isWriting { throw error }
                try Task.checkCancellation()
                if error.code != .notFound { unreachable.append(node) }
            }
        }
        let failed = unreachable.sorted().map { "node \($0)" }.joined(separator: ", ")
        // `notFound` makes the backup request the snapshot again, which then names the files of reachable nodes.
        throw FlightError(
            .notFound,
            "no node has an intact copy of the table file \(JSONValue.quoted(name))"
                + (failed.isEmpty ? "" : " (not reached: \(failed))"))
    }

    /// The shard that wrote a file (`docs/formats/table-file.md`). It only orders the search, because a split leaves the file to
    /// two shards, and any shard can use a file from before its table was partitioned.
    private func likelyShard(of name: String) -> Int {
        let shard = name.prefixMatch(of: /t\d+-s(\d+)-/).flatMap { Int($0.1) } ?? 0
        return shard < router.directory.pool?.count ?? 0 ? shard : 0
    }
}

extension DatabaseFlightService: StateFileRelay {
    func relayFile(
        _ name: String, from offset: UInt64, to writer: FlightWriter<FlightData>,
        _ context: FlightCallContext
    ) async throws -> Bool {
        // The header marks the call of a node that is relaying the file itself.
        guard services.router.node.database.isDistributed, !context.isForwarded else {
            return false
        }
        try await RemoteFiles(router: services.router).relay(name, from: offset, to: writer)
        return true
    }
}
