internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Declares and drops foreign keys. Each is a catalog object, so a table's schema never names another table.
struct ForeignKeyRun {
    let objects: ObjectChangeRun
    private var host: any SQLHost { objects.sql.host }
    private var all: [String: ForeignKey] { host.database.catalog.objects.foreignKeys }

    /// The foreign keys of a table, by their IDs.
    func keys(of table: String) -> [String: ForeignKey] { all.filter { $0.value.table == table } }

    /// Validates declarations, and completes their names and columns.
    ///
    /// - Parameter isNew: whether the table replaces any earlier one of its name.
    func resolve(_ declared: [ForeignKey], of table: ProposedTable, isNew: Bool = false) throws
        -> [ForeignKey]
    {
        guard !declared.isEmpty else { return [] }
        try host.require(.generatedValues, for: "a foreign key")
        var taken: Set<[UInt8]> = try names(in: table, adding: declared.map(\.name), isNew: isNew)
        return try declared.map { given in
            var key: ForeignKey = try resolve(given, of: table)
            guard key.name.isEmpty else { return key }
            let stem = ([objects.ownName(of: table.name)] + key.columns + ["fkey"]).joined(
                separator: "_")
            key.name = stem
            for number in 1... {
                if taken.insert(key.name.sqlKey).inserted { break }
                key.name = "\(stem)\(number)"
            }
            return key
        }
    }

    /// The `sqlKey`s of the names of a table's constraints and of some new ones. Throws if a new one is taken.
    @discardableResult
    func names(in table: ProposedTable, adding added: [String], isNew: Bool = false)
        throws(FlightError)
        -> Set<[UInt8]>
    {
        var names = table.constraints.checks.map(\.name) + table.constraints.unique.map(\.name)
        if let name = table.schema.metadata[TableConstraints.primaryKeyNameKey] {
            names.append(name)
        }
        if !isNew { names += keys(of: table.name).values.map(\.name) }
        var taken: Set<[UInt8]> = Set(names.map(\.sqlKey))
        for name in added where !name.isEmpty && !taken.insert(name.sqlKey).inserted {
            throw FlightError(
                .alreadyExists,
                "table \"\(table.name)\" has a constraint \"\(name)\" already; choose another name",
                reason: .objectExists)
        }
        return taken
    }

    private func resolve(_ given: ForeignKey, of table: ProposedTable) throws -> ForeignKey {
        let parent =
            try given.referencedTable.sqlKey == table.name.sqlKey
            ? table : ProposedTable(objects.sql.table(given.referencedTable))
        let key: ForeignKey = try ForeignKey(
            name: given.name, table: table.name, columns: given.columns.map(table.spelled),
            referencedTable: parent.name,
            referencedColumns: given.referencedColumns.isEmpty
                ? parent.primaryKey : given.referencedColumns.map(parent.spelled))
        let flaw: String? =
            if QualifiedName.isTemporary(table.name) != QualifiedName.isTemporary(parent.name) {
                "can't connect a temporary table with a permanent one"
            } else if !key.refers(
                toOneOf: [parent.primaryKey] + parent.constraints.unique.map(\.columns))
            {
                "must refer to the primary key or a UNIQUE constraint of table \"\(parent.name)\""
            } else if Set(key.columns).count != key.columns.count
                || key.columns.count != key.referencedColumns.count
            {
                "needs one distinct column for each of (\(key.referencedColumns.joined(separator: ", ")))"
            } else { nil }
        if let flaw {
            throw FlightError(
                .invalidArgument,
                "the FOREIGN KEY (\(key.columns.joined(separator: ", "))) of table \"\(table.name)\" \(flaw)"
            )
        }
        return key
    }

    func add(_ key: ForeignKey) async throws {
        try await objects.apply(
            .define(key.object(id: RandomID.make()), isReplacing: false), ignoring: nil)
    }

    func drop(id: String) async throws {
        try await objects.apply(
            .drop(.foreignKey, name: id, isCascading: false), ignoring: .objectNotFound)
    }

    /// Completes a statement that has just created or altered their table.
    func add(_ keys: [ForeignKey], replacing old: [String] = []) async throws {
        guard !keys.isEmpty || !old.isEmpty else { return }
        do {
            try await host.linearize()
            for id in old { try await drop(id: id) }
            for key in keys { try await add(key) }
        } catch var error as FlightError {
            let effect: String = "the table was defined, and may lack foreign keys"
            objects.transaction?.noteLastingEffect(LastingEffects.definition)
            guard error.code != .unavailable, !error.invitesRetry else {
                throw error.afterEffect(effect)
            }
            error.message = "\(effect): \(error.message)"
            throw error
        }
    }

    /// The foreign keys that refer to a table, by their IDs.
    func keys(to table: String) -> [String: ForeignKey] {
        all.filter { $0.value.referencedTable == table }
    }

    /// Adds a notice for each of the keys that the statement has dropped. It has committed, so this must not fail.
    func reportDropped(among keys: [String: ForeignKey]) async {
        guard !keys.isEmpty else { return }
        try? await host.linearize()
        let sql: SQLService = objects.sql
        let prefix = QualifiedName.prefix(ofSession: sql.session?.id ?? NameSession.placeholderID)
        var notices: Set<String> = []
        for (id, key) in keys where all[id] == nil {
            let columns: String = key.referencedColumns.joined(separator: ", ")
            notices.insert(
                "a foreign key of \(host.access.shown(table: key.table)) was dropped, because table \"\(key.referencedTable)\" no longer has the key (\(columns)); to restore it, add both with ALTER TABLE"
            )
        }
        for notice in notices.sorted() { sql.notices?.add(notice.replacing(prefix, with: "")) }
    }

    /// Throws if a foreign key would be dropped along with a table, or with one of its keys.
    func checkUnreferenced(_ table: String, columns: [String]? = nil) throws(FlightError) {
        let users: [String] = all.values.filter { key in
            key.referencedTable == table
                && (columns.map { key.refers(toOneOf: [$0]) } ?? (key.table != table))
        }.map(\.table)
        guard let user = users.min() else { return }
        throw FlightError(
            .failedPrecondition,
            "a foreign key of \(host.access.shown(table: user)) refers to table \"\(table)\"; drop that foreign key first, or use CASCADE, which drops it",
            reason: .objectInUse)
    }
}

extension ProposedTable {
    fileprivate var constraints: TableConstraints {
        (try? TableConstraints(declaredIn: schema, table: name)) ?? TableConstraints()
    }

    fileprivate func spelled(_ column: String) throws(FlightError) -> String {
        if let field = schema[sqlName: column] { return field.name }
        throw FlightError(
            .invalidArgument,
            "a FOREIGN KEY names column \"\(column)\", which table \"\(name)\" doesn't have")
    }
}
