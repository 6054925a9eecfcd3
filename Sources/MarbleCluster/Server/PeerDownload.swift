internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Brings files from peers: a snapshot's, and those that snapshots name.
struct PeerDownload: Sendable {
    let config: RaftClusterConfig
    let transport: ArrowFlightTransport
    /// Where files are read and written.
    let thread: BlockingThread
    /// Returns how long to wait after so many bytes have come.
    var pause: @Sendable (Int) -> Duration = { _ in .zero }

    private static let partTimeMin = Duration.seconds(3)

    /// How long other nodes are asked, which may just be starting.
    static let patience = Duration.seconds(30)
    private static let retryPause = Duration.milliseconds(500)

    /// Asks peers in turn until `fetch` succeeds with one, which is returned. One that says `notFound` isn't asked again.
    static func firstThatGives(
        of peers: [String], until deadline: ContinuousClock.Instant = .now + patience,
        _ fetch: (String) async throws -> Void
    ) async throws(RaftError) -> String {
        guard !peers.isEmpty else {
            throw RaftError(.unavailable, "this cluster has no other node")
        }
        var asked = peers
        var failures: [String: String] = [:]
        while !asked.isEmpty {
            for peer in asked {
                do {
                    try await fetch(peer)
                    return peer
                } catch let error as FlightError {
                    failures[peer] = "\(peer): \(error.message)"
                    if error.code == .notFound { asked.removeAll { $0 == peer } }
                } catch {
                    failures[peer] = "\(peer): \((error as? RaftError)?.message ?? "\(error)")"
                }
            }
            guard ContinuousClock.now < deadline, (try? await Task.sleep(for: retryPause)) != nil
            else { break }
        }
        throw RaftError(.unavailable, peers.compactMap { failures[$0] }.joined(separator: " / "))
    }

    /// Hands what a peer sends for a ticket to `take`, part by part, on the thread for files.
    private func receive(
        _ ticket: FlightTicket, from endpoint: String,
        _ take: @escaping @Sendable (ByteBuffer) throws -> Void
    ) async throws {
        let client = try transport.client(endpoint)
        let options = FlightCallOptions(metadata: FlightMetadata(clusterHeader: config.clusterID))
        let limit = max(config.electionTimeout * 2, Self.partTimeMin)
        let (thread, pause) = (thread, pause)
        try await withProgress(every: limit, from: endpoint) { advanced in
            for try await part in try await client.doGet(ticket, options: options) {
                let body = part.dataBody
                try await thread.run { try take(body) }
                advanced()
                let end = ContinuousClock.now + pause(body.readableBytes)
                while ContinuousClock.now < end {
                    try await Task.sleep(until: min(end, .now + limit / 2), clock: .continuous)
                    advanced()
                }
            }
        }
    }

    /// Reads only what a snapshot's file begins with.
    func snapshotHead(
        _ name: SnapshotStore.Name, of group: RaftGroupID = RaftServer.groupID,
        from endpoint: String
    ) async throws -> SnapshotHead {
        /// Ends the transfer.
        struct Complete: Error { var head: SnapshotHead }
        let bytes = NIOLockedValueBox(ByteBuffer())
        let ticket = SnapshotTicket(group: group, name: name, offset: 0).ticket
        do {
            try await receive(ticket, from: endpoint) { part in
                let received = bytes.withLockedValue { bytes in
                    bytes.writeImmutableBuffer(part)
                    return bytes
                }
                if let head = try SnapshotHead(received, of: name) { throw Complete(head: head) }
            }
        } catch let complete as Complete {
            return complete.head
        }
        throw RaftError(.malformed, "\(endpoint) sent only part of snapshot \(name.index)")
    }

    /// Fetches a snapshot, from where an earlier try broke off, and the files that it names; then it counts.
    ///
    /// - Parameters:
    ///   - replicas: other nodes that may have the files. They are asked first, as a leader has most to do.
    ///   - received: is told the byte count of each part.
    func fetchSnapshot(
        _ name: SnapshotStore.Name, into snapshots: SnapshotStore,
        of stateMachine: (any RaftFileStateMachine)?, from endpoint: String,
        replicas: [String] = [], received: @escaping @Sendable (Int) -> Void = { _ in }
    ) async throws {
        let receiver = try await thread.run { SnapshotReceiving(try snapshots.receive(name)) }
        do {
            let request = SnapshotTicket(
                group: RaftServer.groupID, name: name, offset: receiver.value.byteCount)
            try await receive(request.ticket, from: endpoint) { part in
                try receiver.value.append(part)
                received(part.readableBytes)
            }
            // Before the snapshot counts, or this node couldn't start with it.
            if let stateMachine {
                let files = try await thread.run {
                    try stateMachine.missingFiles(for: receiver.value.checkedSource())
                }
                var replicas = replicas
                files: for file in files {
                    for replica in replicas {
                        do {
                            try await fetch(
                                file, of: stateMachine, from: replica, received: received)
                            continue files
                        } catch {
                            // One that doesn't answer isn't waited for with each file.
                            let answers = (error as? FlightError)?.code == .notFound
                            if !answers { replicas.removeAll { $0 == replica } }
                        }
                    }
                    try await fetch(file, of: stateMachine, from: endpoint, received: received)
                }
            }
        } catch {
            try? await thread.run { receiver.value.close() }
            throw error
        }
        try await thread.run { try receiver.value.adopt() }
    }

    /// Fetches a file that the state machine lacks, from where an earlier try broke off. Throws `notFound` if the peer
    /// doesn't have it, or has a damaged one.
    ///
    /// - Parameter received: is told the byte count of each part.
    func fetch(
        _ file: RaftStateFile, of stateMachine: any RaftFileStateMachine, from endpoint: String,
        received: @escaping @Sendable (Int) -> Void = { _ in }
    ) async throws {
        let start = try await thread.run { try stateMachine.receivedByteCount(of: file) }
        let offset = NIOLockedValueBox(start)
        let request = StateFileTicket(group: RaftServer.groupID, name: file.name, offset: start)
        try await receive(request.ticket, from: endpoint) { bytes in
            try stateMachine.receive(bytes, of: file, at: offset.withLockedValue { $0 })
            offset.withLockedValue { $0 += UInt64(bytes.readableBytes) }
            received(bytes.readableBytes)
        }
        do {
            try await thread.run { try stateMachine.finishReceiving(file) }
        } catch {
            // Parts of an earlier try may have come from another node. They are gone now.
            guard start == 0 else { throw error }
            throw FlightError(
                .notFound, "the received copy of the file \(file.name) can't be used: \(error)",
                cause: error)
        }
    }
}

/// Carries a receiver to the transfer thread and back; only that thread, or nobody, uses it at a time.
private struct SnapshotReceiving: @unchecked Sendable {
    let value: SnapshotReceiver
    init(_ value: SnapshotReceiver) { self.value = value }
}

/// Runs `body`, and cancels it when it hasn't reported progress for `limit`. While a node fetches a
/// snapshot it takes no entries and doesn't campaign, so it mustn't wait long for a machine that is gone.
private func withProgress(
    every limit: Duration, from endpoint: String,
    _ body: @escaping @Sendable (_ advanced: @Sendable () -> Void) async throws -> Void
) async throws {
    let newest = NIOLockedValueBox(ContinuousClock.now)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
        tasks.addTask { try await body { newest.withLockedValue { $0 = .now } } }
        tasks.addTask {
            while true {
                let seen = newest.withLockedValue { $0 }
                try await Task.sleep(until: seen + limit, clock: .continuous)
                guard newest.withLockedValue({ $0 }) != seen else {
                    throw RaftError(
                        .transport, "the download from \(endpoint) has stalled for \(limit)")
                }
            }
        }
        defer { tasks.cancelAll() }
        try await tasks.next()
    }
}
