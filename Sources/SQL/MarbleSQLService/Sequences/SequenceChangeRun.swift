internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a `SQLSequenceChange`.
struct SequenceChangeRun {
    let objects: ObjectChangeRun
    let change: SQLSequenceChange

    private var host: any SQLHost { objects.sql.host }

    func perform() async throws {
        let catalog: CatalogObjects = host.database.catalog.objects
        let old: CatalogObject? = catalog.object(.sequence, named: change.name)
        if change.isConditional, (old != nil) == change.creates { return }
        switch change.action {
        case .create(let sequence, let isReplacing):
            if old == nil { try TemporaryLimits.checkRoom(for: change.name, in: objects.sql) }
            try await define(sequence, as: old?.name ?? change.name, isReplacing: isReplacing)
        case .restart(let value):
            var sequence: SequenceDefinition = try withStatus { () throws(DatabaseError) in
                try catalog.sequence(named: change.name)
            }
            sequence.restart = value
            try await define(sequence, as: old?.name ?? change.name, isReplacing: true)
        case .drop(let isCascading):
            try await dropDefaults(isCascading: isCascading)
            try await objects.apply(
                .drop(.sequence, name: change.name, isCascading: false),
                ignoring: change.isConditional ? .objectNotFound : nil)
        }
    }

    private func define(_ given: SequenceDefinition, as name: String, isReplacing: Bool)
        async throws
    {
        let sequence: SequenceDefinition = given.withNewCounter
        if let flaw = sequence.flaw {
            throw FlightError(.invalidArgument, "sequence \"\(name)\": \(flaw)")
        }
        try await objects.apply(
            .define(
                CatalogObject(kind: .sequence, name: name, definition: sequence.jsonText),
                isReplacing: isReplacing), ignoring: change.isConditional ? .objectExists : nil)
    }

    private func dropDefaults(isCascading: Bool) async throws {
        func uses(_ field: ArrowField) -> Bool {
            field.sequenceNames.contains { $0.sqlKey == change.name.sqlKey }
        }
        let users: [String] = host.database.tables.filter { $0.schema.fields.contains(where: uses) }
            .map(\.name)
        guard let first = users.first else { return }
        guard isCascading else {
            throw FlightError(
                .failedPrecondition,
                "sequence \"\(change.name)\" is in use by a default of \(host.access.shown(table: first)); drop that first, or use CASCADE, which drops the default",
                reason: .objectInUse)
        }
        try await objects.commitTransaction(beforeCascadeTo: users, using: "sequence")
        for table in try users.map(objects.sql.table) {
            var fields = table.schema.fields.filter(uses)
            for position in fields.indices { fields[position].sqlDefault = nil }
            let change = TableAlteration(sql: objects.sql, table: table).replacing(fields)
            if let change { try await host.apply(change) }
        }
    }
}

extension SequenceDefinition {
    var withNewCounter: SequenceDefinition {
        var sequence: SequenceDefinition = self
        sequence.id = RandomID.make()
        return sequence
    }
}
