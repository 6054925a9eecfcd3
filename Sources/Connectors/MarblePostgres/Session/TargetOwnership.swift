internal import MarbleConnector

/// Keeps a source from replacing the rows of a table that isn't its own.
struct TargetOwnership {
    let ledger: SourceLedger
    /// Whether the operator has permitted the loss of such rows, with `--recopy`.
    let replacesRows: Bool

    /// Returns the record with which an existing table may be copied, or throws.
    func confirmed(_ record: TableRecord) async throws -> TableRecord {
        var record = record
        if try await hasChangedSinceLeaving(record) { record.isBorrowed = true }
        record.leftIndex = nil
        guard record.isBorrowed == true, !record.isFollowed else { return record }
        let name = record.name
        // No declared source takes the tables of another.
        if !replacesRows || Confinement.current != nil,
            let owner = try await ledger.otherOwner(of: name)
        {
            throw ConnectorError(
                "table \(name.sql) belongs to source \"\(owner)\"; choose another --schema, or retire that source with --remove"
            )
        }
        guard try await ledger.hasRows(name) else { return record }
        guard replacesRows else {
            throw ConnectorError(
                "table \(name.sql) exists in MarbleDB, and has rows that aren't from this source; rename, empty or drop it, choose another --schema, or replace its rows with --recopy"
            )
        }
        record.isBorrowed = nil
        return record
    }

    /// Whether another client has used a target after its upstream table left the publication.
    private func hasChangedSinceLeaving(_ record: TableRecord) async throws -> Bool {
        guard let index = record.leftIndex else { return false }
        return try await !WriteAudit(ledger.cluster).tables(
            violating: UnchangedTables([record.name.stored], since: index)
        ).isEmpty
    }
}
