internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// The fallbacks for a leader that runs an earlier release. They use the calls of clients.
struct EarlierLeader: Sendable {
    let router: LeaderRouter
    let catalog: CatalogService

    /// For a leader that can't validate read sets: the commit is refused if any row of a table that it read has changed.
    func commit(_ commit: Commit) async throws -> Int64 {
        guard commit.publication == nil, commit.emptiedTables.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "this operation requires all nodes to run this version; upgrade the other nodes",
                reason: .upgradeRequired)
        }
        let tables: [String] = commit.reads.tablesWithRows
        let index: UInt64? = tables.isEmpty ? nil : commit.reads.index
        guard commit.writes.count == 1, let write = commit.writes.first else {
            return Int64(
                try await catalog.apply(
                    .write(commit.writes, unchangedSince: index, tables: tables)
                ).rowCount)
        }
        // Unlike the action, a stream takes a batch of any size.
        let options: ByteBuffer = JSONWriter.object { writer in
            writer.member("operation", write.operation.rawValue)
            writer.condition(unchangedSince: index, tables: tables)
        }
        let rowCount: Int = try await router.node.leader.perform(
            "the change", remedy: "check whether the rows were written"
        ) { _ in
            try await catalog.applyHere(.write([write], unchangedSince: index, tables: tables))
                .rowCount
        } there: { leader in
            do {
                let results = try await router.peers.client(of: leader).put(
                    write.rows, to: .path([write.table]), appMetadata: options)
                return try CatalogReceipt(json: results.first?.appMetadata).rowCount
            } catch let error as FlightError { throw error.ofPeer }
        }
        return Int64(rowCount)
    }

    /// While a member can't replace a table in one step, the table is missing between two log entries.
    static func publish(
        _ publication: Commit.Publication, by apply: (CatalogChange) async throws -> Int64
    ) async throws -> Int64 {
        do {
            if publication.isReplacing { _ = try await apply(.drop(table: publication.name)) }
        } catch let error as FlightError where error.code == .notFound {}
        return try await apply(.rename(table: publication.stagingTable, to: publication.name))
    }

    /// A statement's change without the condition that an earlier release would refuse.
    static func adapt(_ change: CatalogChange, to database: Database) -> CatalogChange {
        guard case .columns(let table, let schema, let renamed, let defaults, _) = change,
            !database.membersHave(.streamTables)
        else { return change }
        return .columns(
            table: table, schemaMessage: schema, renamed: renamed, defaults: defaults,
            unchangedSince: nil)
    }

    /// What to request instead of a change that the leader may not know; nil if the error stands.
    static func substitute(for change: CatalogChange, refusedWith error: EngineError)
        -> CatalogChange?
    {
        guard case .pin(let seconds, let index, .flight, let owner) = change,
            error.code == .invalidArgument
        else { return nil }
        return .pin(seconds: seconds, extending: index, purpose: .client, owner: owner)
    }
}
