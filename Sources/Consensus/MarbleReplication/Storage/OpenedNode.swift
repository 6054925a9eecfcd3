package import MarbleEnvironment
package import MarbleRaft

/// What a data directory holds, opened, checked, and brought together. Blocking.
package struct OpenedNode: Sendable {
    package var identity: NodeIdentity
    package var store: any RaftLogStore
    package var snapshots: SnapshotStore
    package var recovered: RaftDriver.Recovered
    /// Who belongs to the group, by the last entry that says so.
    var members: RaftMembers
    /// Entries up to this one may not have been checked: the snapshot has what they did.
    package var uncheckedIndex: RaftIndex
    /// What was cut off at the log's end.
    package var cutByteCount: Int
    /// Why the log was set aside, if it was.
    package var logDamage: RaftError?
    /// Which of the directory's starts this is.
    var start: RaftStart
    /// What the directory shows to have lost since the last start.
    package var loss: VotingEligibility.Loss?

    /// How the log's files are made.
    package struct LogLayout: Sendable {
        /// Nil: as suits the node.
        package var segmentByteCount: Int?
        /// Whether a thread writes zeros ahead of the log.
        package var fillsSegments: Bool

        package init(segmentByteCount: Int? = nil, fillsSegments: Bool = true) {
            self.segmentByteCount = segmentByteCount
            self.fillsSegments = fillsSegments
        }
    }

    /// Tells a driver who this node is, and with whom it starts.
    package func configure(_ driver: inout RaftDriver.Configuration, settings: MemberSettings) {
        let known = identity.knownMembers(settings)
        driver.members = known
        driver.core.nodeID = identity.nodeID
        driver.core.voters = known.membership.voters
        driver.core.learners = known.membership.learners
        driver.core.witnesses = known.membership.witnesses
        driver.core.honorsLeases = identity.honorsLeases
        // Who decides alone needn't ask: nobody else could know of promises that it has lost.
        driver.core.mayVote =
            members.membership.voters == [identity.nodeID] && !members.membership.isJoint
            && identity.isProven && !identity.hasForgotten
    }

    /// A witness's log is small, and so are its files.
    package static let witnessSegmentByteCount = 16 << 20

    /// The log keeps the number of the last start as this group's term.
    static let startGroupID: RaftGroupID = 0

    /// Takes a data directory for this process.
    package static func lock(
        _ fileSystem: any FileSystem, _ dataDirectory: String
    ) throws(RaftError) -> any FileLock {
        do throws(FileSystemError) {
            try fileSystem.createDirectory(dataDirectory)
            return try fileSystem.lock(FilePaths.join(dataDirectory, "LOCK"))
        } catch {
            throw RaftError(
                .storage, "data directory \(dataDirectory) can't be used: \(error.message)",
                cause: error)
        }
    }

    package static func snapshots(
        _ fileSystem: any FileSystem, _ dataDirectory: String
    ) throws(RaftError) -> SnapshotStore {
        try SnapshotStore(
            fileSystem: fileSystem, directory: FilePaths.join(dataDirectory, "snapshots"))
    }

    package static func logDirectory(_ dataDirectory: String) -> String {
        FilePaths.join(dataDirectory, "log")
    }

    /// - Parameters:
    ///   - logStore: in the place of the directory's own log.
    ///   - draw: gives random numbers, none of them 0.
    package static func open(
        settings: MemberSettings, fileSystem: any FileSystem, dataDirectory: String,
        stateMachine: any RaftStateMachine, groupID: RaftGroupID,
        logStore: (any RaftLogStore)? = nil, layout: LogLayout = LogLayout(),
        draw: () -> UInt64 = NodeIdentity.randomID
    ) throws(RaftError) -> OpenedNode {
        var identity = try NodeIdentity.load(
            fileSystem: fileSystem, directory: dataDirectory, settings: settings, draw: draw)
        let known = identity.knownMembers(settings)
        let snapshots = try snapshots(fileSystem, dataDirectory)
        // A witness keeps entries for others, which nothing else covers.
        let mustCheckAll = identity.isWitness || identity.mustCheckLog
        let covered = mustCheckAll ? nil : try snapshots.coveredIndex()
        let logDirectory = logDirectory(dataDirectory)
        func openLog() throws(RaftError) -> any RaftLogStore {
            if let logStore { return logStore }
            return try DurableRaftLog(
                fileSystem: fileSystem, directory: logDirectory, identity: identity.incarnation,
                segmentByteCount: layout.segmentByteCount
                    ?? (identity.isWitness ? witnessSegmentByteCount : 64 << 20),
                covered: covered.map { [groupID: $0] } ?? [:], fillsSegments: layout.fillsSegments)
        }
        let store: any RaftLogStore
        var logDamage: RaftError?
        do {
            store = try openLog()
        } catch {
            guard DurableRaftLog.isDamage(error), identity.hasOtherVoters(settings) else {
                throw error
            }
            // First, so that the node doesn't vote with what a crash leaves of the log.
            identity.forget()
            try identity.save(fileSystem: fileSystem, directory: dataDirectory)
            try DurableRaftLog.setAside(fileSystem: fileSystem, directory: logDirectory)
            logDamage = error
            store = try openLog()
        }
        identity.mustCheckLog = false
        let hasLostLog = try hasLostLog(store, identity: identity, groupID: groupID)
        guard !hasLostLog || known.members.count > 1 || logStore != nil else {
            throw RaftError(
                .storage,
                """
                the log in \(dataDirectory) is missing or older than the rest of the \
                directory, and a single-node cluster has no peer to recover it from; \
                restore the whole directory, or remove \(NodeIdentity.fileName) and log to \
                continue from the snapshots
                """
            )
        }
        if hasLostLog, !identity.hasForgottenAll {
            // First, since nothing shows the loss any more once this start is counted in the log.
            identity.forget()
            try identity.save(fileSystem: fileSystem, directory: dataDirectory)
        }
        let recovered: RaftDriver.Recovered
        do {
            recovered = try .recover(
                store: store, snapshots: snapshots, stateMachine: stateMachine, groupID: groupID)
        } catch {
            // It is opened again after a repair.
            if logStore == nil { try? store.close() }
            throw error
        }
        var start = try countStart(store, &identity, id: draw())
        identity.honorsLeases = identity.honorsLeases || settings.leaseReads
        do throws(RaftError) {
            try identity.save(fileSystem: fileSystem, directory: dataDirectory)
        } catch {
            // A node starts on a full disk. Peers hear only of starts that it will remember.
            guard error.code == .noSpace else { throw error }
            identity.starts.removeAll { $0 == start }
            start = RaftStart()
        }
        // A node that has joined reads first who the members were before.
        let inLog = recovered.members.last?.members
        let members = inLog.map { $0.lastNodeID < identity.nodeID ? known : $0 } ?? known
        return OpenedNode(
            identity: identity, store: store,
            snapshots: snapshots, recovered: recovered,
            members: members, uncheckedIndex: covered ?? 0,
            cutByteCount: (store as? DurableRaftLog)?.cutByteCount ?? 0, logDamage: logDamage,
            start: start,
            loss: logDamage != nil
                ? .damagedLog : hasLostLog ? .log : identity.hasForgottenAll ? .earlier : nil)
    }

    /// Whether the log is another one than the directory's last start left: missing, or an older copy.
    private static func hasLostLog(
        _ store: any RaftLogStore, identity: NodeIdentity, groupID: RaftGroupID
    ) throws(RaftError) -> Bool {
        if identity.startNumber > 0 {
            return try store.recovery(group: startGroupID).term < identity.startNumber
        }
        // The first release didn't count starts, and nobody joined it. Whoever votes has a term.
        guard identity.membership == nil else { return false }
        let log = try store.recovery(group: groupID)
        return identity.isProven && !identity.peers.isEmpty && log.term == 0 && log.lastIndex == 0
    }

    /// Numbers this start, in the log first: after a crash in between, the log is ahead.
    private static func countStart(
        _ store: any RaftLogStore, _ identity: inout NodeIdentity, id: UInt64
    ) throws(RaftError) -> RaftStart {
        let last: UInt64 = identity.highestStartNumber
        let number = max(try store.recovery(group: startGroupID).term, last) + 1
        do {
            try store.setHardState(
                group: startGroupID, RaftHardState(term: number, votedFor: nil))
            try store.sync()
        } catch {
            guard error.code == .noSpace else { throw error }
            return RaftStart()
        }
        identity.startNumber = number
        let start = RaftStart(number: number, id: id)
        identity.add(start)
        return start
    }
}
