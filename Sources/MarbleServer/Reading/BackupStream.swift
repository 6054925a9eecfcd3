internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleStore
internal import NIOCore
internal import NIOPosix

/// Serves a pinned snapshot to `marble backup`.
struct BackupStream: Sendable {
    let database: Database
    let router: LeaderRouter
    let barrier: ReadBarrier

    /// Sends a pinned state: first what it is of, as JSON in the metadata, then the bytes of a snapshot's file in the bodies.
    /// The files that this names are read as a peer reads them. This node relays those that it lacks (`StateFileRelay`).
    func write(stateAt index: UInt64, to writer: FlightWriter<FlightData>) async throws {
        try await barrier.waitUntilApplied(index)
        let snapshot = try database.pinnedSnapshot(at: index)
        let remote = try await RemoteSections(of: snapshot, router: router)
        let summary = JSONWriter.object { writer in
            writer.member("index", snapshot.index)
            writer.member("term", snapshot.term)
            writer.key("tables")
            writer.array(snapshot.tables) { writer, table in
                writer.object { writer in
                    writer.member("table", table.name)
                    writer.member("rows", table.rowCount + remote.rowCounts[table.name, default: 0])
                }
            }
        }
        try await writer.write(FlightData(appMetadata: summary))
        try await send(to: writer) { sink in
            try snapshot.write(to: sink, foreign: remote.section)
        }
    }

    /// Sends another node what `RemoteSections` requests of a pinned state.
    func write(_ request: RemoteSections.Request, to writer: FlightWriter<FlightData>) async throws
    {
        try await barrier.waitUntilApplied(request.index)
        let snapshot = try database.pinnedSnapshot(at: request.index)
        try await send(to: writer) { sink in
            switch request.part {
            case .rowCounts:
                let shards = request.shards.subtracting(snapshot.missingShards)
                let rowCounts = try shards.isEmpty ? [:] : snapshot.sections(of: shards).rowCounts
                try sink(RemoteSections.encode(shards, rowCounts: rowCounts))
            case .sections: try snapshot.sections(of: request.shards).write(to: sink)
            }
        }
    }

    /// Sends each buffer that `body` produces as the body of a message. `body` may block, as files may still be written.
    private func send(
        to writer: FlightWriter<FlightData>,
        _ body: @escaping @Sendable (_ sink: (ByteBuffer) throws -> Void) throws -> Void
    ) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let thread = BlockingThread(name: "marble-backup")
        do {
            try await thread.run {
                try body { bytes in
                    try eventLoop.makeFutureWithTask {
                        try await writer.write(FlightData(dataBody: bytes))
                    }.wait()
                }
            }
        } catch let error as StoreError {
            throw FlightError(
                error.code == .noSpace ? .resourceExhausted : .unavailable,
                "node \(router.nodeID) can't flush the newest rows to table files for the backup: \(error.message)",
                cause: error)
        }
    }
}
