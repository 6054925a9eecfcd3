import MarbleRaft
import MarbleStore
package import NIOCore

/// Decides when rows and changes expire, and when runs are rewritten to free disk space. It reads tables, which may block, and changes none.
package struct UpkeepPlanner: Sendable {
    /// The last time that a table was examined for expired rows.
    private struct Check {
        /// A staging table may have been empty then, so it is examined again under its published name.
        var name: String
        var retention: TableOptions.Retention
        var uptime: Duration
    }

    /// The time between two searches for wasted space.
    static let searchInterval = Duration.seconds(5)

    private let database: Database
    /// By write ID.
    private var checks: [UInt64: Check] = [:]
    /// By write ID: the result of the last search.
    private var wasteful: [UInt64: [RunAddress: Int]] = [:]
    /// The write IDs of the tables with a retention period, as of a version of the catalog.
    private var retained: (version: Int, ids: [UInt64]) = (0, [])
    /// When the first of them is due again; nil if there are none.
    private var expiryUptime: Duration?
    private var searchUptime = Duration.zero
    /// Since when this node has led without an interruption, as of the last call.
    private var tenure: ClosedRange<Duration>?
    /// Those that have been found since the catalog last changed.
    private var earlyExpiries: Set<EarlyExpiry> = []
    /// Those that the last call of `commands` has found for the first time.
    package private(set) var newEarlyExpiries: [EarlyExpiry] = []
    /// The expiries that the last call of `commands` has left to its caller, because they need further checks.
    package private(set) var plannedExpiries: [PlannedExpiry] = []

    package init(_ database: Database) { self.database = database }

    /// The commands that are due. Only the leader expires rows. Another node asks for what the leader can't see.
    ///
    /// - Parameters:
    ///   - time: decides which rows have expired.
    ///   - uptime: a monotonic clock, which decides when to look.
    package mutating func commands(at time: CommitTime, uptime: Duration, isLeader: Bool)
        -> [ByteBuffer]
    {
        plannedExpiries = []
        guard [.expireRows, .expireChanges, .rewriteRuns].allSatisfy(database.features.allow) else {
            return []
        }
        let index = database.lastApplied
        let catalog: Catalog = database.catalog.current
        newEarlyExpiries = []
        if !isLeader { retry() }
        var commands: [ByteBuffer] =
            isLeader && !catalog.isExpirySuspended
            ? expiries(in: catalog, after: index, at: time, uptime: uptime) : []
        if isLeader {
            commands += catalog.changeExpiries(at: time).map(CommandEncoder.expireChanges)
            // Producers can't write during the cluster's own outage, so it doesn't count as idleness.
            let start =
                tenure.flatMap {
                    uptime - $0.upperBound < Self.searchInterval ? $0.lowerBound : nil
                } ?? uptime
            tenure = start...uptime
            commands += catalog.idleAdvances(at: time, availableFor: uptime - start)
        }
        commands += SealPlanner(database).commands()
        guard uptime - searchUptime >= Self.searchInterval else { return commands }
        searchUptime = uptime
        let isDistributed: Bool = database.isDistributed
        commands += rewrites(
            of: database.catalog.tables(\.wasteful).filter {
                isLeader || isDistributed && $0.partitioned != nil
            }, at: time)
        if commands.isEmpty, database.storage.awaitsEntry(after: database.lastApplied) {
            commands.append(CommandEncoder.rewriteRuns([], id: 0))
        }
        return commands
    }

    /// Makes the next call examine all tables again, after a command has failed.
    package mutating func retry() { (checks, expiryUptime, tenure) = ([:], .zero, nil) }

    /// Notes that producers can't write now, so that the time until now doesn't count as idleness.
    package mutating func noteOutage() { tenure = nil }

    /// Makes the next call examine one table again.
    package mutating func retry(table name: String) {
        guard let table = database.catalog.current.byName[name] else { return }
        (checks[table.writeID], expiryUptime) = (nil, .zero)
    }

    /// Whether one of its commands removes rows or changes, and so must not result from a fast clock.
    package static func isExpiry(_ command: ByteBuffer) -> Bool {
        ![.rewriteRuns, .sealTable].contains(CommandFormat.operation(of: command))
    }

    /// Whether another node may ask the leader to propose a command.
    package static func isRequest(_ command: ByteBuffer) -> Bool {
        guard !isExpiry(command) || CommandFormat.operation(of: command) == .holdChanges,
            let decoded = try? CommandDecoder.decode(command)
        else { return false }
        guard case .holdChanges(let hold) = decoded else { return true }
        return if case .noteExpiry(_, _, .netted) = hold.step { true } else { false }
    }

    private mutating func expiries(
        in catalog: Catalog, after index: RaftIndex, at time: CommitTime, uptime: Duration
    )
        -> [ByteBuffer]
    {
        if retained.version != catalog.version {
            let tables: [Table] = catalog.all.filter { $0.options.retention != nil }
            retained = (catalog.version, tables.sorted { $0.id < $1.id }.map(\.writeID))
            (expiryUptime, earlyExpiries) = (uptime, [])
        }
        guard let due = expiryUptime, due <= uptime else { return [] }
        let tables: [Table] = retained.ids.compactMap { catalog.byID[$0] }.filter {
            !ExpiryLease.isHeld(on: $0.name, in: catalog.positions, at: time)
        }
        defer {
            expiryUptime = retained.ids.map {
                checks[$0].map { $0.uptime + $0.retention.expiryInterval } ?? uptime
            }.min()
        }
        let earlier: [UInt64: Check] = exchange(&checks, with: [:])
        var commands: [ByteBuffer] = []
        for table in tables {
            let awaited = catalog.awaitedViews(of: table.name)
            let isArchived = awaited.contains { !$0.isRollup }
            let time: CommitTime = min(
                catalog.expiryTime(of: table.name, at: time),
                time.rewound(by: isArchived ? PlannedExpiry.viewDelay : .zero))
            guard let retention = table.options.retention,
                let expiry = retention.expiry(at: time, in: table.schema)
            else { continue }
            if let check = earlier[table.writeID], check.retention == retention,
                check.name == table.name, uptime - check.uptime < retention.expiryInterval
            {
                checks[table.writeID] = check
                continue
            }
            if catalog.postponesExpiry(of: table.name) { continue }
            let rows: TableCapture = table.store.capture()
            // A damaged file is being repaired meanwhile, and the next call tries again.
            guard let early = try? catalog.earlyExpiries(of: table, in: rows, at: time),
                case let delayed = time.rewound(by: early.map(\.delay).max() ?? .zero),
                case let due = retention.expiry(at: delayed, in: table.schema) ?? expiry,
                let hasExpiredRows = try? rows.contains(due)
            else { continue }
            checks[table.writeID] = Check(name: table.name, retention: retention, uptime: uptime)
            newEarlyExpiries += early.filter { !earlyExpiries.contains($0) }
            earlyExpiries.formUnion(early)
            if hasExpiredRows, awaited.isEmpty {
                commands.append(CommandEncoder.expireRows(id: table.writeID, at: delayed))
            } else if hasExpiredRows || !rows.missingShards.isEmpty {
                plannedExpiries.append(
                    PlannedExpiry(
                        due, of: table, at: delayed, preparedAt: index,
                        hasLocalRows: hasExpiredRows, in: database))
            }
        }
        return commands
    }

    /// A run that is still losing rows quickly gets cheaper to rewrite, so it waits.
    private mutating func rewrites(of tables: [Table], at time: CommitTime) -> [ByteBuffer] {
        let earlier: [UInt64: [RunAddress: Int]] = exchange(&wasteful, with: [:])
        var commands: [ByteBuffer] = []
        for table in tables {
            var soon: TableOptions.Retention? = table.options.retention
            soon?.period = (table.options.retention?.period ?? .zero) * 3 / 4
            let imminent: RowExpiry? = soon?.expiry(at: time, in: table.schema)
            guard let runs = try? table.store.capture().wastefulRuns(imminent: imminent),
                !runs.isEmpty
            else { continue }
            wasteful[table.writeID] = runs
            let settled: [RunAddress] = runs.compactMap { run, liveCount in
                earlier[table.writeID]?[run].flatMap { liveCount >= $0 - $0 / 50 ? run : nil }
            }
            guard !settled.isEmpty else { continue }
            commands.append(
                CommandEncoder.rewriteRuns(
                    settled.sorted { ($0.shard, $0.runID) < ($1.shard, $1.runID) },
                    id: table.writeID))
        }
        return commands
    }
}
