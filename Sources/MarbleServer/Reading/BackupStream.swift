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
    /// The files that this names are read as a peer reads them.
    func write(stateAt index: UInt64, to writer: FlightWriter<FlightData>) async throws {
        try await barrier.waitUntilApplied(index)
        let snapshot = try database.pinnedSnapshot(at: index)
        let summary = JSONWriter.object { writer in
            writer.member("index", snapshot.index)
            writer.member("term", snapshot.term)
            writer.key("tables")
            writer.array(snapshot.tables) { writer, table in
                writer.object { writer in
                    writer.member("table", table.name)
                    writer.member("rows", table.rowCount)
                }
            }
        }
        try await writer.write(FlightData(appMetadata: summary))
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        // Making the bytes blocks, as files may still be written.
        let thread = BlockingThread(name: "marble-backup")
        do {
            try await thread.run {
                try snapshot.write { bytes in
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
