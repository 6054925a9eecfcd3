internal import MarbleConnector

/// Checks that a stored state can continue on the connected server, and converts one of an earlier release.
struct Resumption {
    let link: UpstreamLink
    let ledger: SourceLedger

    func run() async throws {
        try await ledger.audit()
        let (plan, end) = try await link.survey(ledger.records, schema: ledger.checkpoint.schema)
        if let stored = ledger.checkpoint.lsn {
            guard let lsn = link.history.resumption(of: ledger.checkpoint) else {
                throw ReplicationSlot.gap(
                    "PostgreSQL has failed over or was restored to timeline \(link.history.current.number), whose history lacks the stored position \(stored)"
                )
            }
            try await link.slot.check(reaches: lsn)
            try await check(lsn, precedes: end)
            ledger.checkpoint.lsn = lsn
            ledger.checkpoint.lastChange = ledger.checkpoint.lastChange ?? lsn
        }
        ledger.checkpoint.timeline = link.history.current
        let records = try await Self.upgraded(
            ledger.records, for: plan.tables, link: link, cluster: ledger.cluster)
        try await ledger.finish(ledger.begin(), records: records)
    }

    private func check(_ lsn: LSN, precedes end: LSN) async throws {
        guard lsn > end || ledger.checkpoint.isRewound == true else { return }
        guard lsn <= end || !link.isStandby else {
            throw ConnectorError(
                "the standby has not yet replayed the stored position \(lsn)", isTransient: true)
        }
        ledger.checkpoint.isRewound = true
        try await ledger.finish(ledger.begin())
        throw ReplicationSlot.gap(
            "PostgreSQL was restored to a state before the stored position \(lsn)")
    }

    static func upgraded(
        _ records: [TableRecord], for tables: [PublishedTable], link: UpstreamLink,
        cluster: ConnectorClient
    ) async throws -> [TableRecord] {
        let definitions = try await cluster.definitions()
        var upgraded = records
        for (place, record) in records.enumerated() where record.columns != nil {
            upgraded[place] = record.unfollowed
            guard let table = tables.first(where: { $0.oid == record.oid }),
                let target = try await TargetTable(record.name, among: definitions, in: cluster)
            else { continue }
            upgraded[place] = try await EarlierRecord.upgraded(
                record, of: table, filter: PublicationCatalog.filter(of: table, on: link.control),
                in: target)
        }
        return upgraded.map {
            $0.recoveringFormerNames(from: definitions.usage(of: $0.name.stored).readerNames)
        }
    }
}
