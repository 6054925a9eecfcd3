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

    private static let answerTimeMin = Duration.seconds(3)
    /// A part of 1 MiB may share a slow link with other files and with entries.
    private static let partTimeMin = Duration.seconds(60)

    private var distances: PeerDistances { PeerDistances(zone: config.zone, transport: transport) }

    /// How long a peer may take to answer a call that transfers no data.
    private var answerTime: Duration { max(config.electionTimeout * 2, Self.answerTimeMin) }

    /// How long a transfer may go without a complete part.
    ///
    /// On sockets, keepalive detects a peer that is gone within a few election timeouts, and counts every byte as progress; this
    /// limit is only for a peer that runs but does not send. Other transports have no keepalive.
    private var partTime: Duration {
        transport.usesSockets ? max(answerTime, Self.partTimeMin) : answerTime
    }

    /// How many files are fetched at a time. Parts that share the link must each arrive within `partTime`.
    var window: ParallelFiles.Window {
        transport.usesSockets ? ParallelFiles.Window() : ParallelFiles.Window(partCountMax: 1)
    }

    /// The peers in the order in which they should be asked.
    func nearestFirst(_ peers: [String]) async -> [String] {
        await distances.nearestFirst(peers, within: answerTime)
    }

    /// Hands what a peer sends for a ticket to `take`, part by part, on the thread for files.
    private func receive(
        _ ticket: FlightTicket, from endpoint: String,
        _ take: @escaping @Sendable (ByteBuffer) throws -> Void
    ) async throws {
        let client = try transport.client(endpoint)
        let options = FlightCallOptions(metadata: FlightMetadata(clusterHeader: config.clusterID))
        let limit = partTime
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
        let wanted: SnapshotStore.Name = name == .fresh ? .newest : name
        do {
            try await receive(ticket, from: endpoint) { part in
                let received = bytes.withLockedValue { bytes in
                    bytes.writeImmutableBuffer(part)
                    return bytes
                }
                if let head = try SnapshotHead(received, of: wanted) { throw Complete(head: head) }
            }
        } catch let complete as Complete {
            return complete.head
        }
        throw RaftError(.malformed, "\(endpoint) sent only part of snapshot \(name.index)")
    }

    /// Fetches a snapshot, from where an earlier try broke off, and the files that it names; then it counts.
    ///
    /// - Parameters:
    ///   - replicas: other nodes that may have the files.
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
                try await fetch(
                    files, of: stateMachine, from: endpoint, replicas: replicas, received: received)
            }
        } catch {
            try? await thread.run { receiver.value.close() }
            throw error
        }
        try await thread.run { try receiver.value.adopt() }
    }

    /// Fetches the files of a snapshot, each from the nearest node that has it. Equally near replicas take turns, and precede the
    /// snapshot's sender, because a leader has the most work. If no node provides a file, the sender's error is thrown.
    private func fetch(
        _ files: [RaftStateFile], of stateMachine: any RaftFileStateMachine, from sender: String,
        replicas: [String], received: @escaping @Sendable (Int) -> Void
    ) async throws {
        let tiers: [[String]] = NearestFirst.tiers(
            replicas + [sender], distance: distances.distance(to:)
        ).flatMap { tier in [tier.filter { $0 != sender }, tier.filter { $0 == sender }] }
        // A replica that doesn't answer isn't waited for with each file.
        let failed = NIOLockedValueBox<Set<String>>([])
        try await ParallelFiles.run(files, window: window) { file, position in
            var failure: (any Error)?
            for peer in NearestFirst.rotated(tiers, turn: position)
            where !failed.withLockedValue({ $0.contains(peer) }) {
                do {
                    return try await fetch(file, of: stateMachine, from: peer, received: received)
                } catch {
                    try Task.checkCancellation()
                    let lacksFile: Bool = (error as? FlightError)?.code == .notFound
                    if peer == sender {
                        guard lacksFile else { throw error }
                        failure = error
                    } else if !lacksFile {
                        failed.withLockedValue { _ = $0.insert(peer) }
                    }
                }
            }
            if let failure { throw failure }
        }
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
            // Parts of an earlier try may have come from a node whose copy has other bytes. They are gone now.
            guard start == 0 else {
                let left = try await thread.run { try stateMachine.receivedByteCount(of: file) }
                guard left == 0 else { throw error }
                return try await fetch(file, of: stateMachine, from: endpoint, received: received)
            }
            throw FlightError(
                .notFound, "the received copy of the file \(file.name) can't be used: \(error)",
                cause: error)
        }
    }
}

extension PeerDownload: RepairPort {
    var rootGroupID: RaftGroupID { RaftServer.groupID }
    var now: RaftInstant { RaftGroup.now() }

    func sleep(for duration: Duration) async throws { try await Task.sleep(for: duration) }

    func onDisk<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
        -> Value
    {
        try await thread.run(body)
    }

    func listen() async throws { if !transport.isListening { try await transport.start() } }

    func shuffled(_ peers: [String]) -> [String] { peers.shuffled() }

    func fetchSnapshot(
        _ name: SnapshotStore.Name, into snapshots: SnapshotStore,
        of stateMachine: (any RaftFileStateMachine)?, from endpoint: String
    ) async throws {
        try await fetchSnapshot(
            name, into: snapshots, of: stateMachine, from: endpoint, replicas: [])
    }

    func fetch(
        _ file: RaftStateFile, of stateMachine: any RaftFileStateMachine, from endpoint: String
    ) async throws {
        try await fetch(file, of: stateMachine, from: endpoint) { _ in }
    }

    func isNotFound(_ error: any Error) -> Bool { (error as? FlightError)?.code == .notFound }

    func message(of error: any Error) -> String {
        (error as? FlightError)?.message ?? (error as? RaftError)?.message ?? "\(error)"
    }
}

/// Carries a receiver to the transfer thread and back; only that thread, or nobody, uses it at a time.
private struct SnapshotReceiving: @unchecked Sendable {
    let value: SnapshotReceiver
    init(_ value: SnapshotReceiver) { self.value = value }
}

/// Runs `body`, and cancels it when it hasn't reported progress for `limit`. While a node fetches a
/// snapshot it takes no entries and doesn't campaign, so it mustn't wait forever.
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
