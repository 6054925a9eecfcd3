internal import MarbleConnector
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a statement about a source or sink. It changes the definition, and waits for the node that runs the connector.
struct ConnectorRun: Sendable {
    let objects: ObjectChangeRun

    private static let pollInterval: Duration = .milliseconds(50)
    /// It covers the loss of the connector's node, and a connection that times out.
    private static let patience: Duration = .seconds(30)

    private var sql: SQLService { objects.sql }
    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// The caller has linearized.
    func perform(_ change: SQLConnectorChange) async throws {
        try sql.host.require(.connectors, for: "a declared source or sink")
        let known = catalog.objects.connector(named: change.name, isSource: change.isSource)
        if case .create(let system, let table, let options) = change.action {
            if known != nil, change.isConditional { return }
            return try await create(
                definition(change, system: system, table: table, options: options))
        }
        guard let known else {
            if change.isConditional { return }
            throw FlightError(
                .notFound,
                "there is no \(change.isSource ? "source" : "sink") \"\(change.name)\" that a statement has created; marble.connectors lists them",
                reason: .objectNotFound)
        }
        if case .drop(let isForced) = change.action {
            return try await drop(known, isForced: isForced)
        }
        switch (change.action, known.phase) {
        case (.set(let options), let phase) where phase != .creating:
            try await set(options, of: known)
        case (_, .creating), (_, .dropping):
            throw FlightError(
                .failedPrecondition,
                "\(known.subject) is being \(known.phase == .creating ? "created" : "dropped"), so it can't be altered"
            )
        case (.pause, _):
            try await amend(known) {
                $0.abandonTrial(because: "PAUSE has interrupted their trial")
                $0.isPaused = true
            }
            _ = try await wait(for: known, within: Self.patience) { $0.node == nil || !$0.isPaused }
        case (.resume, _):
            let next = try await amend(known) {
                if $0.isPaused || $0.phase == .failed { $0.restart() }
                ($0.isPaused, $0.isRestored) = (false, false)
            }
            try await awaitStart(of: next)
        case (.recopy, _):
            guard !known.isSource || known.system == "postgres" else {
                throw FlightError(
                    .unimplemented,
                    "a source from Kafka has no RECOPY; drop it, empty its table, and create it again"
                )
            }
            try await awaitStart(
                of: amend(known) {
                    $0.abandonTrial(because: "RECOPY has interrupted their trial")
                    $0.restart()
                    ($0.recopies, $0.recopyID) = (true, RandomID.make())
                })
        case (.create, _), (.drop, _), (.set, _):
            preconditionFailure("these actions have been handled")
        }
    }

    // MARK: Creating and altering

    private func definition(
        _ change: SQLConnectorChange, system: String, table: String?,
        options: [String: SQLConnectorChange.Value]
    ) throws -> ConnectorDefinition {
        var connector = ConnectorDefinition(
            id: RandomID.make(), name: change.name, isSource: change.isSource, system: system)
        if let table {
            guard !QualifiedName.isTemporary(table) else {
                throw FlightError(
                    .invalidArgument, "a \(connector.noun) can't use a temporary table")
            }
            connector.table =
                try change.isSource ? (try? sql.table(table).name) ?? table : sql.table(table).name
        }
        var options = options
        if !change.isSource || system == "postgres",
            let value = options.removeValue(forKey: "recopy")
        {
            guard [.text("true"), .text("false")].contains(value) else {
                throw FlightError(.invalidArgument, "the option recopy must be true or false")
            }
            connector.recopies = value == .text("true")
            if connector.recopies { connector.recopyID = RandomID.make() }
        }
        try connector.apply(options)
        connector.isAdopted = hasProgress(connector)
        if !change.isSource, let held = catalog.hold(named: change.name)?.table,
            held != connector.table
        {
            throw FlightError(
                .failedPrecondition,
                "a command's sink \"\(change.name)\" delivers another table, \"\(held)\"; choose another name, or remove that sink with marble sink --remove"
            )
        }
        return connector
    }

    private func hasProgress(_ connector: ConnectorDefinition) -> Bool {
        connector.isSource
            ? catalog.positions[ProgressNames.checkpoint(ofSource: connector.name)] != nil
            : catalog.hold(named: connector.name) != nil
    }

    private func create(_ connector: ConnectorDefinition) async throws {
        try await objects.apply(connector.creation, ignoring: nil)
        let found: ConnectorDefinition?
        do {
            found = try await RunningStatements.interruptibly {
                try await wait(for: connector, within: nil) {
                    $0.phase != .creating || $0.problem != nil
                }
            }
        } catch {
            await Task { try? await abandon(connector) }.value
            throw error
        }
        guard let found, found.phase != .dropping else {
            throw FlightError(.aborted, "\(connector.subject) was dropped during its creation")
        }
        if let problem = found.problem, [.creating, .failed].contains(found.phase) {
            // The process normally removes what it has created, but it may have crashed.
            if connector.isSource, !connector.isAdopted, hasProgress(connector) {
                try await abandon(connector)
                _ = try await wait(for: connector, within: Self.patience) { $0.problem != nil }
            } else {
                if !connector.isAdopted {
                    try await ForcedRemoval(connector: connector, host: sql.host).removeProgress()
                }
                try await objects.apply(connector.removal, ignoring: .objectNotFound)
            }
            throw FlightError(
                .failedPrecondition, "\(connector.subject) can't be created: \(problem)")
        }
        if let table = connector.table, connector.isSource, (try? sql.table(table)) == nil {
            sql.notices?.add(
                "table \"\(table)\" will be created from the topic's first messages; to use it before that, create it yourself"
            )
        }
    }

    private func abandon(_ connector: ConnectorDefinition) async throws {
        guard !connector.isAdopted else {
            return try await objects.apply(connector.removal, ignoring: .objectNotFound)
        }
        try await amend(connector) { $0.restart(.dropping) }
    }

    /// The former options return if the new ones don't work. Those of a paused connector aren't tried.
    private func set(_ options: [String: SQLConnectorChange.Value?], of known: ConnectorDefinition)
        async throws
    {
        if let name = ConnectorSpecification.fixedOptions.first(where: { options[$0] != nil }),
            known.isSource || !known.isPaused
        {
            let remedy =
                known.isSource
                ? "drop the source, and create it again"
                : "pause the sink first, and then run RECOPY"
            throw FlightError(.invalidArgument, "the option \(name) can't change now; \(remedy)")
        }
        let next = try await amend(known) {
            if !$0.isPaused, $0.phase != .dropping { $0.beginTrial() }
            if options.keys.contains("target"), !$0.isRestored, $0.formerOptions == nil {
                $0.formerOptions = $0.options
            }
            try $0.apply(options)
            $0.restart($0.phase == .dropping ? .dropping : .starting)
        }
        // Another statement may join the trial. Both then have the same outcome.
        guard next.fallback != nil else { return }
        guard
            let found = try await wait(
                for: next, within: Self.patience, until: { $0.fallback == nil }),
            found.phase != .dropping
        else {
            throw FlightError(
                .notFound,
                "\(known.subject) was dropped before it had started with the new options",
                reason: .objectNotFound)
        }
        guard found.fallback == nil else {
            sql.notices?.add(
                "\(found.subject) has not started yet; its former options return if the new ones don't work"
            )
            return
        }
        let isRejected = found.rejection != nil && found.generation == next.generation + 1
        guard
            isRejected
                || options.keys.contains(where: {
                    found.options[$0] != next.options[$0] || found.secrets[$0] != next.secrets[$0]
                })
        else { return }
        throw FlightError(
            .failedPrecondition,
            "\(known.subject) keeps its former options, because it has not started with the new ones: \(found.rejection ?? "another statement has changed them"). To change them without this check, pause it first"
        )
    }

    private func awaitStart(of connector: ConnectorDefinition) async throws {
        guard !connector.isPaused,
            let found = try await wait(
                for: connector, within: Self.patience,
                until: { $0.phase != .starting || $0.problem != nil })
        else { return }
        if found.phase == .failed {
            throw FlightError(
                .failedPrecondition, "\(found.subject) has failed: \(found.problem ?? "")")
        }
        guard found.phase == .starting else { return }
        sql.notices?.add(
            "\(found.subject) has not started yet, and keeps trying\(found.problem.map { ": \($0)" } ?? "")"
        )
    }

    // MARK: Dropping

    /// Drops the connectors that use some tables, or refuses without `CASCADE`.
    func release(_ tables: Set<String>, isCascading: Bool) async throws {
        let access = sql.host.access
        if !isCascading || access.nameUnlessAdministrator != nil {
            return try ConnectorGuard(access).checkDrop(of: tables)
        }
        // Each drop waits for another system, and a statement can create a connector meanwhile.
        while let connector = catalog.connectors(using: tables, besides: nil).first {
            try await drop(connector, isForced: false)
            try await sql.host.linearize()
        }
    }

    private func drop(_ connector: ConnectorDefinition, isForced: Bool) async throws {
        guard !connector.isRestored else {
            let removal = ForcedRemoval(connector: connector, host: sql.host)
            let remains = removal.remains
            try await removal.removeProgress()
            try await objects.apply(connector.removal, ignoring: .objectNotFound)
            guard let remains else { return }
            sql.notices?.add(
                "\(connector.subject) comes from a backup, so \(remains) is left to the original cluster; remove it only if that cluster is gone"
            )
            return
        }
        do {
            try await amend(connector) {
                // Untried options may lead to another server than the one with the slot or the record.
                $0.abandonTrial(because: "DROP has interrupted their trial")
                $0.restart(.dropping)
            }
        } catch let error as FlightError where error.reason == .objectNotFound {
            return
        }
        guard
            let found = try await wait(
                for: connector, within: Self.patience, until: { $0.problem != nil })
        else { return }
        let cause = found.problem ?? "no node has finished that in time"
        guard isForced else {
            throw FlightError(
                .failedPrecondition,
                "\(found.subject) is stopped, but has not been removed yet: \(cause). The cluster keeps trying; to give up, run DROP \(found.noun.uppercased()) … FORCE"
            )
        }
        let removal = ForcedRemoval(connector: found, host: sql.host)
        let remains = removal.remains
        try await removal.removeProgress()
        try await objects.apply(found.removal, ignoring: .objectNotFound)
        if let remains {
            sql.notices?.add(
                "\(remains) remains, because \(found.subject) could not remove it: \(cause)")
        }
    }

    // MARK: The definition

    /// Stores a change of the latest definition, and returns the result.
    @discardableResult
    private func amend(
        _ known: ConnectorDefinition, _ change: (inout ConnectorDefinition) throws -> Void
    ) async throws
        -> ConnectorDefinition
    {
        while true {
            try await sql.host.linearize()
            guard let current = catalog.objects.connectors[known.id] else {
                throw FlightError(
                    .notFound, "\(known.subject) was dropped meanwhile", reason: .objectNotFound)
            }
            var next = current
            try change(&next)
            guard next != current else { return next }
            guard current.phase != .dropping || next.phase == .dropping else {
                throw FlightError(
                    .failedPrecondition, "\(known.subject) is being dropped, so it can't be altered"
                )
            }
            do {
                try await objects.apply(next.amendment, ignoring: nil)
                return next
            } catch let error as FlightError where error.reason == .tableAltered {
                try Task.checkCancellation()
            }
        }
    }

    /// Returns the definition once it meets a condition, or the time has passed; nil if it is gone.
    private func wait(
        for known: ConnectorDefinition, within limit: Duration?,
        until isDone: (ConnectorDefinition) -> Bool
    )
        async throws -> ConnectorDefinition?
    {
        let deadline = limit.map { ContinuousClock.now + $0 }
        try await sql.host.linearize()
        while let current = catalog.objects.connectors[known.id] {
            if isDone(current) || deadline.map({ .now >= $0 }) == true { return current }
            try await Task.sleep(for: Self.pollInterval)
        }
        return nil
    }
}

extension ConnectorDefinition {
    var subject: String { "\(noun) \"\(name)\"" }

    /// Sets or resets some options, and throws unless the result is valid.
    fileprivate mutating func apply(_ changes: [String: SQLConnectorChange.Value?]) throws {
        let specification = ConnectorSpecification(system: system, isSource: isSource)
        do {
            for (name, value) in changes.sorted(by: { $0.key < $1.key }) {
                _ = try specification.option(name)
                (options[name], secrets[name]) = (nil, nil)
                switch value {
                case .text(let text): options[name] = text
                case .secret(let secret): secrets[name] = secret
                case nil: break
                }
            }
            try specification.check(options, secrets: secrets)
        } catch let error as ConnectorError {
            throw FlightError(.invalidArgument, error.description)
        }
    }
}
