package import MarbleConnector
internal import Synchronization

/// Follows a publication of PostgreSQL (`docs/internals/sources.md`).
package final class PostgresSource: Connector {
    package let kind: String = "postgres"
    private let name: String
    private let address: PostgresAddress
    private let publication: String
    private let schema: String?
    private let recopies: Bool
    private let hasConnected: Atomic<Bool> = Atomic(false)
    /// The log index of the last report after which this command has evicted another.
    private let lastEviction: Mutex<UInt64?> = Mutex(nil)
    private let hasReset: Atomic<Bool> = Atomic(false)
    private let hasEvicted: Atomic<Bool> = Atomic(false)

    /// - Parameter recopies: whether to discard the stored position once.
    package init(name: String, url: String, publication: String, schema: String?, recopies: Bool)
        throws
    {
        (self.name, self.publication, self.schema, self.recopies) = (
            name, publication, schema, recopies
        )
        address = try PostgresAddress(url)
    }

    package var owesRecopy: Bool { recopies && !hasReset.load(ordering: .relaxed) }

    package func follow(into cluster: ConnectorClient, progress: ConnectorProgress) async throws {
        address.warnOfPassword(progress)
        let state = try await SourceState(of: name, in: cluster)
        progress.update { $0.position = state.checkpoint?.lsn?.description }
        do {
            let control: PostgresConnection = try await PostgresConnection(
                to: address, isReplication: false,
                isKnownToWork: hasConnected.load(ordering: .relaxed))
            hasConnected.store(true, ordering: .relaxed)
            let session = try await session(
                state, control: control, cluster: cluster, progress: progress)
            try await session.run()
        } catch {
            let failure = ConnectorError(upstream: error)
            // A mistyped second command must not report the source as failed.
            if state.checkpoint != nil, failure.isTransient {
                progress.isActive = true
            }
            throw failure
        }
    }

    package func remove(from cluster: ConnectorClient) async throws {
        let state = try await SourceState(of: name, in: cluster)
        guard let checkpoint = state.checkpoint else { throw unknown }
        let control: PostgresConnection = try await PostgresConnection(
            to: address, isReplication: false)
        guard
            try await Upstream(control, publication: checkpoint.publication).identity
                == checkpoint.upstream
        else {
            throw ConnectorError(
                "source \"\(name)\" follows another PostgreSQL server or database, which has its slot \(checkpoint.slot); connect to that one. If it is gone, remove the positions whose names begin with \(name).source"
            )
        }
        let slot: ReplicationSlot = ReplicationSlot(name: checkpoint.slot, control: control)
        // The process on a frozen node still has the lock.
        if Confinement.current != nil, try await !slot.lock() { try await slot.evictHolder() }
        guard try await slot.lock() else { throw running }
        try await slot.drop()
        try await state.store(nil, records: [])
        var bound = try await cluster.position(ProducerBound.positionName(of: name))
        try await cluster.set(&bound, to: nil)
        withExtendedLifetime(control) {}
    }

    /// Compares the tables on both sides at one position, and returns whether all are equal. It changes neither side's data.
    package func verify(in cluster: ConnectorClient, print: @escaping (String) throws -> Void)
        async throws -> Bool
    {
        guard let checkpoint = try await SourceState(of: name, in: cluster).checkpoint else {
            throw unknown
        }
        return try await Verification(
            source: name, checkpoint: checkpoint, address: address, cluster: cluster, print: print
        ).run()
    }

    private var unknown: ConnectorError {
        ConnectorError("there is no source \"\(name)\"; the system flight sources lists them")
    }
    private var running: ConnectorError {
        ConnectorError("another command is running for source \"\(name)\"; stop it first")
    }

    /// Registers a new source, and waits until no other copy of the command follows it.
    private func session(
        _ earlier: SourceState, control: PostgresConnection, cluster: ConnectorClient,
        progress: ConnectorProgress
    ) async throws -> SourceSession {
        let upstream: Upstream = try await Upstream(control, publication: publication)
        let fresh: Checkpoint = Checkpoint(
            upstream: upstream.identity, publication: publication, schema: schema,
            slot: earlier.checkpoint?.slot ?? ReplicationSlot.newName(for: name))
        let resets: Bool = owesRecopy
        if earlier.checkpoint == nil || resets {
            let catalog = PublicationCatalog(publication: publication, connection: control)
            let tables =
                try await upstream.publishesAll == nil ? catalog.candidates() : catalog.tables()
            if let report = Prerequisites(upstream: upstream, publication: publication).report(
                for: tables, isNew: earlier.checkpoint == nil)
            {
                throw ConnectorError(report)
            }
        }
        if earlier.checkpoint == nil {
            // A creation that PostgreSQL refuses for replication must not leave tables behind.
            if Confinement.current != nil {
                _ = try await PostgresConnection(to: address, isReplication: true)
            }
            try await earlier.store(fresh)
        }
        let slot: ReplicationSlot = ReplicationSlot(name: fresh.slot, control: control)
        var (standby, start) = (Standby(), ContinuousClock.now)
        if Confinement.current?.isCreating == false, !hasEvicted.exchange(true, ordering: .relaxed),
            try await !slot.lock()
        {
            try? await slot.evictHolder()
        }
        while try await !slot.lock() {
            guard !resets else { throw running }
            progress.isActive = false
            progress.isEstablished = true
            progress.notice("another command follows source \"\(name)\"; waiting to take over")
            let signs = try await cluster.positions([
                ProgressNames.checkpoint(ofSource: name), name + ConnectorStatus.suffix,
            ])
            let index = signs.map(\.index).max() ?? 0
            // Two commands that can't store their reports would otherwise evict each other forever.
            guard standby.findsSilence(report: index, at: .now - start),
                lastEviction.withLock({ exchange(&$0, with: index) }) != index
            else { continue }
            progress.log("the other command has stopped reporting, so its connection is ended")
            (standby, start) = (Standby(), .now)
            do { try await slot.evictHolder() } catch let error as PostgresError
                where !error.isTransient
            {
                progress.notice(
                    "warning: can't take over (\(error)); run both commands with the same role")
            }
        }
        let state = try await SourceState(of: name, in: cluster)
        guard var checkpoint = state.checkpoint, checkpoint.slot == fresh.slot else {
            throw unknown
        }
        if resets || checkpoint.lsn == nil {
            // Another database's OIDs and column numbers mean nothing here.
            let isSame = exchange(&checkpoint, with: fresh).upstream == fresh.upstream
            try await state.store(
                fresh, records: state.records.map { isSame ? $0.unfollowed : $0.assigned(to: 0) })
            hasReset.store(true, ordering: .relaxed)
        }
        guard checkpoint.upstream == fresh.upstream else {
            progress.isActive = true
            throw ReplicationSlot.gap(
                "source \"\(name)\" has followed another PostgreSQL server or database; check the connection string"
            )
        }
        guard checkpoint.publication == publication, checkpoint.schema == schema else {
            throw ConnectorError(
                "source \"\(name)\" was created with --publication \(checkpoint.publication) and \(checkpoint.schema.map { "--schema \($0)" } ?? "without --schema"); use the same options, or change them with --recopy"
            )
        }
        progress.update { $0.state = checkpoint.lsn == nil ? .copying : $0.state }
        progress.isActive = true
        let link = try await UpstreamLink(
            address: address, slot: slot, checkpoint: checkpoint, upstream: upstream)
        return SourceSession(
            link: link, ledger: SourceLedger(state, checkpoint: checkpoint, progress: progress),
            recopies: recopies)
    }
}
