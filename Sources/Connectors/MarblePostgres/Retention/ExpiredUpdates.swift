internal import MarbleArrow
internal import MarbleConnector

/// Keeps the stream's updates from restoring expired rows to a target with a sink, which would deliver them as new rows.
///
/// A row does return if its new time is within the retention, because the target must then have it. Both outcomes are reported.
final class ExpiredUpdates {
    private let ledger: SourceLedger
    private var definitions: [TableDefinition] = []
    private var definitionsExpiry: ContinuousClock.Instant = .now
    /// The hashes of the identities that the open commit has written, which a lookup doesn't see. A table has no entry if some
    /// are unknown, as after its copy.
    private var uncommitted: [TableName: Set<Int>] = [:]

    /// A join with more values may scan the whole table.
    private static let lookupCountMax: Int = 1024
    /// A row that is due within this time may expire between its lookup and the commit.
    private static let marginMicroseconds: Int64 = 5_000_000

    init(_ ledger: SourceLedger) { self.ledger = ledger }

    /// Returns the changes to write.
    func filter(_ net: TableChanges.Net, of target: TargetTable, in commit: SourceCommit)
        async throws -> TableChanges.Net
    {
        let name = target.name
        let earlier = uncommitted.removeValue(forKey: name)
        var written = commit.writtenTables.contains(name.stored) ? consume earlier : []
        // Inserts and deletes of a table without retention must not wait for the list of tables.
        if net.written.contains(where: { $0.origin != nil })
            || net.isTruncated || ledger.tablesWithExpiry.contains(name.stored)
        {
            try await refreshDefinitions()
        }
        guard let cutoff = possibleCutoff(of: target), let time = target.position(of: cutoff.column)
        else { return net }
        if net.isTruncated { ledger.note(.truncated, of: name) }
        // Without a key, the time identifies a row well enough, because rows with one time expire together.
        let columns = target.key.isEmpty ? [time] : target.key
        let origins = net.written.map { $0.origin.map { target.key.isEmpty ? [$0[time]] : $0 } }
        let sought = Set(origins.compactMap(\.self)).filter {
            !$0.contains(.null) && written?.contains($0.hashValue) != true
        }
        let expired = try await missing(Array(sought), by: columns, in: target, cutoff: cutoff)
        var net = net
        if !expired.isEmpty, written != nil {
            let isDue = try areDue(net.written, in: target, timeColumn: time)
            for (place, row) in exchange(&net.written, with: []).enumerated() {
                if !isDue[place] || origins[place].map(expired.contains) != true {
                    net.written.append(row)
                } else if case let key = target.key.map({ row.cells[$0] }), !key.isEmpty,
                    key != row.origin
                {
                    // The row may have taken the key of a deleted one.
                    net.removed.append(key)
                }
            }
        }
        for row in net.written { written?.insert(columns.map { row.cells[$0] }.hashValue) }
        uncommitted[name] = written
        return net
    }

    /// The call lists all tables, so it may take only a small share of the time.
    private func refreshDefinitions() async throws {
        let start = ContinuousClock.now
        guard start >= definitionsExpiry else { return }
        definitions = try await ledger.cluster.definitions()
        definitionsExpiry = .now + min(max((.now - start) * 50, .milliseconds(250)), .seconds(3))
    }

    /// Selects the rows that may expire soon. Nil if the target has no sink, or if none of its rows can have expired.
    private func possibleCutoff(of target: TargetTable) -> RetentionCutoff? {
        let usage = definitions.usage(of: target.name.stored)
        guard usage.isArchived else { return nil }
        let record = ledger.records.first { $0.name == target.name }
        let horizons = record?.unrestored(usage.horizonMicroseconds) ?? [:]
        let formerColumns = horizons.keys.filter { target.position(of: $0) != nil }
        return RetentionCutoff(
            of: target,
            column: definitions.retentionColumn(of: target.name.stored)
                ?? formerColumns.min(),
            microseconds: usage.expiryCutoffMicroseconds.map { $0 &+ Self.marginMicroseconds } ?? 0)
    }

    private func areDue(_ rows: [TableChanges.Row], in target: TargetTable, timeColumn: Int) throws
        -> [Bool]
    {
        let decoder = RowDecoder(target, columns: [timeColumn])
        for row in rows {
            try decoder.append([row.cells[timeColumn] == .unchanged ? .null : row.cells[timeColumn]]
            )
        }
        let cutoff = RetentionCutoff(
            of: target, column: target.fields[timeColumn].name,
            microseconds: definitions.usage(of: target.name.stored).expiryCutoffMicroseconds)
        return try cutoff?.selection(of: decoder.batch()) ?? rows.map { _ in false }
    }

    /// The identities that no stored row has. It reads outside the transaction, which an expiry could otherwise abort.
    private func missing(
        _ identities: [[Cell]], by columns: [Int], in target: TargetTable, cutoff: RetentionCutoff
    ) async throws -> Set<[Cell]> {
        var missing = Set(identities)
        for start in stride(from: 0, to: identities.count, by: Self.lookupCountMax) {
            let part = Array(identities[start...].prefix(Self.lookupCountMax))
            try await ledger.cluster.outsideTransaction.scan(
                "SELECT DISTINCT sought.col0, stored.\(cutoff.condition) FROM \(target.lookup(of: part, by: columns))"
            ) { found in
                for row in 0..<found.rowCount {
                    guard case .int(let number)? = found.columns.first?.value(at: row),
                        part.indices.contains(Int(number))
                    else { throw TableChanges.Mismatch() }
                    missing.remove(part[Int(number)])
                    if found.columns.last?.value(at: row) == .bool(true) {
                        ledger.note(.updated, of: target.name)
                    }
                }
            }
        }
        guard !missing.isEmpty else { return [] }
        ledger.note(.updated, of: target.name)
        // A row may have expired after the cutoff was read.
        definitions = try await ledger.cluster.definitions()
        return missing
    }
}
