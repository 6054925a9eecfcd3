internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Creates or replaces a table atomically: fills a hidden staging table, and then has one log entry give it its name. Readers
/// see the old rows or the new ones, and a failure leaves the old table.
struct TablePublication: Sendable {
    let sql: SQLService
    let name: String
    let isReplacing: Bool
    /// Whether the new table has all rows of the old one, so that the writes of sessions remain in effect.
    var keepsRows: Bool = false

    private var host: any SQLHost { sql.host }

    /// - Parameter fill: creates and fills the staging table, and returns how many rows it wrote. If it reads the table that is
    ///   replaced, and those rows change meanwhile, it is called again.
    func run(
        _ fill: (_ stagingTable: String, StatementScope) async throws -> Int64
    ) async throws -> Int64 {
        var stagingTable: String?
        var isFilling: Bool = false
        let schema: String = host.database.catalog.objects.qualifiedName(ofStored: name).schema
        let readers = FollowingViews(sql: sql, relation: name)
        if isReplacing { await readers.releaseUnusedColumns() }
        do {
            let rowCount = try await host.autocommit { scope in
                if let earlier = stagingTable { await discard(earlier) }
                let id = RandomID.make()
                let staged =
                    keepsRows ? StagingTable.name(id) : StagingTable.name(ofReplacement: id)
                stagingTable = staged
                isFilling = true
                let rowCount = try await fill(staged, scope)
                isFilling = false
                try Task.checkCancellation()
                try await checkExists(schema)
                if isReplacing, !host.database.catalog.views.readers(of: name).isEmpty {
                    // The table's journal ends with it. A copy commits only if no write has followed its snapshot.
                    try await host.closeWindows(dependingOn: name, endsJournal: true)
                    try await host.linearize()
                    try await readers.check(
                        schema: try? host.database.catalog.outline(of: staged).schema)
                }
                // Other tables may change: the new table is a copy of their snapshot, and no write to them is lost.
                let reads = try await scope.reads()?.only(name) ?? ReadSet(index: 0)
                let publication = Commit.Publication(
                    stagingTable: staged, name: name, isReplacing: isReplacing)
                return (rowCount, Commit(reads: reads, publication: publication))
            }.result
            await readers.waitForRebuilds()
            return rowCount
        } catch {
            guard let stagingTable else { throw error }
            await discard(stagingTable)
            guard var named = error as? FlightError else { throw error }
            if isFilling, named.code == .unavailable { throw unpublished(named, stagingTable) }
            named.message.replace(stagingTable, with: name)
            throw named
        }
    }

    /// Whichever batches have reached the staging table, the request had no effect and can be repeated.
    private func unpublished(_ error: FlightError, _ stagingTable: String) -> FlightError {
        let cause: String = error.message.replacing(stagingTable, with: "\(name) (discarded copy)")
        return FlightError(
            .unavailable,
            "table \"\(name)\" was not created or changed; repeat the whole request. Writing a temporary copy failed: \(cause)",
            reason: error.reason == .outcomeUnknown ? .noLeader : error.reason, cause: error)
    }

    /// Throws if the table's schema was dropped while the rows were written. The table would then appear in `main`.
    private func checkExists(_ schema: String) async throws {
        guard schema != QualifiedName.defaultSchema else { return }
        try await host.linearize()
        guard host.database.catalog.objects.object(.schema, named: schema) != nil else {
            throw SQLSearchPath.noSchema(schema).status
        }
    }

    /// Drops a staging table, even if the call was cancelled. If that fails, the leader drops it later.
    private func discard(_ stagingTable: String) async {
        await Task { [host] in
            _ = try? await host.apply(.drop(table: stagingTable))
        }.value
    }
}
