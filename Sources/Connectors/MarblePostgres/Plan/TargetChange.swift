internal import MarbleArrow

/// Decides the next change that brings a target closer to its upstream table's definition.
struct TargetChange {
    struct Attempt {
        /// A query that returns a row if the attempt would alter or reject stored values.
        var objection: String?
        /// The column whose change the attempt enables by dropping a key or an index, in vain if a view uses the column.
        var freedColumn: String?
        /// Whether views usually follow the change of that column, so that only a refusal shows the attempt to be in vain.
        var isWidening: Bool = false
        var droppedIndexes: [String] = []
        var statements: [String] = []
        /// The record after the attempt.
        var record: TableRecord
    }

    struct Difference {
        var cause: String
        /// The alternatives, in order of preference.
        var attempts: [Attempt] = []
        /// The operator's statement, if all attempts fail.
        var remedy: String
    }

    /// It has a binding for each of the target's columns that belongs to the source.
    private(set) var record: TableRecord
    private let table: PublishedTable
    private let target: TargetTable

    private var bindings: [TableRecord.Binding] { record.bindings ?? [] }
    private var keyNames: [String] { target.key.map { target.fields[$0].name } }
    private var tableRemoval: String { "DROP TABLE \(target.name.sql)" }
    private var truncation: String { "TRUNCATE TABLE \(target.name.sql)" }

    static func bindings(for table: PublishedTable) -> [TableRecord.Binding] {
        table.columns.map { .init(name: $0.name, number: $0.number, type: table.type(of: $0).sql) }
    }

    /// A column without an upstream column passes to a new one of its name, and then needs a copy.
    init(_ record: TableRecord, table: PublishedTable, target: TargetTable) {
        (self.record, self.table, self.target) = (record, table, target)
        var bindings = record.bindings ?? target.fields.map { .init(name: $0.name, number: 0) }
        bindings.removeAll { target.position(of: $0.name) == nil }
        for column in table.columns where !bindings.contains(where: { $0.number == column.number })
        {
            for name in [Self.interimName(column.number), column.name]
            where target.position(of: name) != nil {
                let holder = bindings.first { $0.name == name }
                guard holder.flatMap(self.column) == nil else { continue }
                bindings.removeAll { $0.name == name }
                bindings.append(
                    .init(
                        name: name, number: column.number,
                        type: holder?.type ?? table.type(of: column).sql))
                break
            }
        }
        if bindings != record.bindings { self.record = changing(needsCopy: true) { $0 = bindings } }
    }

    /// Nil once the target matches.
    var next: Difference? {
        for find in [
            localChange, changeUnderViews, removal, keyRemoval, conversion, rename, addition,
            keyAddition,
        ] {
            if let difference = find() { return difference }
        }
        return nil
    }

    /// The next of the changes that a view may refuse.
    var nextUnderViews: Difference? { localChange() == nil ? changeUnderViews() : nil }

    private func localChange() -> Difference? {
        if target.options["version_column"] != nil {
            return Difference(
                cause: "its version column would discard updates",
                remedy: alter("RESET (version_column)"))
        }
        return target.fields.first { field in !bindings.contains { $0.name == field.name } }.map {
            Difference(
                cause: "column \($0.name.identifier) exists only in MarbleDB", remedy: drop($0.name)
            )
        }
    }

    /// The changes that a view may refuse come first, and the least promising of them before the others. A refusal then
    /// leaves the rest of the target as it was.
    private func changeUnderViews() -> Difference? {
        let used = bindings.filter { target.viewColumns.contains($0.name) }
        for binding in used {
            guard let own = column(binding) else {
                let successor = table.columns.first { $0.name == binding.name }
                if let successor, viewsMayFollow(binding, becoming: successor) { continue }
                return Difference(
                    cause:
                        "column \(binding.name.identifier) was dropped there, or isn't published",
                    attempts: [
                        Attempt(
                            statements: [drop(binding.name)],
                            record: changing { $0.removeAll { $0 == binding } }),
                        // A key or an index may have caused the first refusal. This one reports the view.
                        Attempt(freedColumn: binding.name, record: record),
                    ], remedy: drop(binding.name))
            }
            if !viewsMayFollow(binding, becoming: own) { return conversion(of: [binding]) }
        }
        return conversion(of: used.filter(changesKind)) ?? conversion(of: used)
    }

    /// Whether a column becomes another kind of type, such as a float instead of an integer, which a view's functions may not accept.
    private func changesKind(_ binding: TableRecord.Binding) -> Bool {
        guard let own = column(binding), let position = target.position(of: binding.name) else {
            return false
        }
        switch (target.types[position], table.type(of: own)) {
        case (.decimal?, .decimal), (.float?, .double), (_, .integer), (_, .bigint): return false
        default: return true
        }
    }

    private func viewsMayFollow(
        _ binding: TableRecord.Binding, becoming column: PublishedTable.Column
    ) -> Bool {
        guard let position = target.position(of: binding.name), let old = target.types[position]
        else { return false }
        let new = table.type(of: column)
        return new.mayWiden(old) || Self.can(old, store: column, as: new)
            || Self.widened(old, for: column, as: new) != nil
    }

    private func removal() -> Difference? {
        for binding in bindings where column(binding) == nil && target.fields.count > 1 {
            var attempts: [Attempt] = []
            let without = changing { $0.removeAll { $0 == binding } }
            let isKey = keyNames.contains(binding.name)
            if !isKey {
                attempts.append(Attempt(statements: [drop(binding.name)], record: without))
            }
            // A migration has filled a new column, and then given it the old one's name. Keys and views stay with that name.
            if let successor = bindings.first(where: { column($0)?.name == binding.name }) {
                attempts.append(
                    Attempt(
                        statements: [drop(successor.name)],
                        record: changing(needsCopy: true) { $0.removeAll { $0 == successor } }))
            }
            if !isKey, case let indexes = target.indexes(on: binding.name), !indexes.isEmpty {
                attempts.append(
                    Attempt(
                        freedColumn: binding.name, droppedIndexes: indexes,
                        statements: [drop(binding.name)], record: without))
            }
            guard !attempts.isEmpty else { continue }
            return Difference(
                cause: "column \(binding.name.identifier) was dropped there, or isn't published",
                attempts: attempts, remedy: drop(binding.name))
        }
        return nil
    }

    private func keyRemoval() -> Difference? {
        let wanted = table.key.map { name in bindings.first { column($0)?.name == name }?.name }
        guard Set(wanted) != Set(keyNames.map { $0 }) else { return nil }
        var attempt = droppingKey
        if keyNames.isEmpty {
            guard wanted.contains(nil), let column = missingColumn else { return nil }
            attempt = adding(column)
        }
        // The stored rows have no values for a new column of the key.
        if wanted.contains(nil) { attempt.objection = "SELECT 1 FROM \(target.name.sql) LIMIT 1" }
        return Difference(
            cause: "its primary key differs", attempts: [attempt],
            remedy: wanted.contains(nil) && bindings.allSatisfy { column($0) != nil }
                ? truncation : tableRemoval)
    }

    private func conversion() -> Difference? { conversion(of: bindings) }

    private func conversion(of chosen: [TableRecord.Binding]) -> Difference? {
        let names = Set(chosen.map(\.name))
        for (place, binding) in bindings.enumerated() where names.contains(binding.name) {
            guard let column = column(binding), let position = target.position(of: binding.name)
            else { continue }
            let (old, new, name) = (
                target.types[position], table.type(of: column), binding.name.identifier
            )
            let canStay = old?.sql == new.sql || Self.can(old, store: column, as: new)
            if canStay, binding.type == new.sql { continue }
            let cause = "the type of column \(name) must now be \(new.sql)"
            guard let old else {
                return Difference(cause: cause, remedy: tableRemoval)
            }
            let keeping = Attempt(record: changing { $0[place].type = new.sql })
            var attempts = canStay ? [keeping] : []
            if old.sql != new.sql {
                let (statement, cast) = (
                    alter("ALTER COLUMN \(name) TYPE \(new.sql)"), "TRY_CAST(\(name) AS \(new.sql))"
                )
                let plain = Attempt(
                    objection: new.includes(old)
                        ? nil
                        : "SELECT 1 FROM \(target.name.sql) WHERE TRY_CAST(\(cast) AS \(old.sql)) IS DISTINCT FROM \(name) LIMIT 1",
                    statements: [statement],
                    record: new.includes(old) ? keeping.record : keeping.record.unfollowed)
                // `USING` copies the table, which has no size limit, but is refused for a key.
                var copying =
                    keyNames.contains(binding.name)
                    ? droppingKey
                    : Attempt(statements: ["\(statement) USING \(cast)"], record: plain.record)
                copying.objection = plain.objection
                if keyNames.contains(binding.name) {
                    copying.freedColumn = binding.name
                    copying.isWidening = new.includes(old)
                }
                if new == .varchar || !canStay, let wide = Self.widened(old, for: column, as: new) {
                    attempts.insert(
                        Attempt(
                            statements: [alter("ALTER COLUMN \(name) TYPE \(wide.sql)")],
                            record: keeping.record), at: 0)
                }
                attempts = [plain] + attempts + [copying]
            }
            // Unlike a truncation, these remedies fail without a loss while a view prevents the conversion.
            return Difference(
                cause: cause, attempts: attempts,
                remedy: keyNames.contains(binding.name)
                    ? tableRemoval : alter("ALTER COLUMN \(name) TYPE \(new.sql) USING NULL"))
        }
        return nil
    }

    private func rename() -> Difference? {
        let moves = bindings.enumerated().compactMap { place, binding in
            column(binding).flatMap {
                $0.name == binding.name ? nil : (place: place, from: binding.name, to: $0.name)
            }
        }
        let direct = moves.first { move in
            !bindings.contains {
                $0.name != move.from && $0.name.lowercased() == move.to.lowercased()
            }
        }
        // Columns that exchange their names need a third name.
        let detours = moves.map {
            (place: $0.place, from: $0.from, to: Self.interimName(bindings[$0.place].number))
        }
        let isCycle = Set(table.columns.map { $0.name.lowercased() }).count == table.columns.count
        guard
            let move = direct ?? detours.first(where: { isCycle && $0.from != $0.to })
                ?? moves.first
        else { return nil }
        let statement = alter("RENAME COLUMN \(move.from.identifier) TO \(move.to.identifier)")
        return Difference(
            cause: "column \(move.from.identifier) was renamed there",
            attempts: [
                Attempt(statements: [statement], record: changing { $0[move.place].name = move.to })
            ], remedy: statement)
    }

    private func addition() -> Difference? {
        missingColumn.map {
            Difference(
                cause: "it lacks column \($0.name.identifier)",
                attempts: [backfilling($0), adding($0)].compactMap(\.self),
                remedy: adding($0).statements[0])
        }
    }

    private func keyAddition() -> Difference? {
        guard keyNames.isEmpty, !table.key.isEmpty else { return nil }
        let statement = alter(
            "ADD PRIMARY KEY (\(table.key.map(\.identifier).joined(separator: ", ")))")
        return Difference(
            cause: "its primary key differs",
            attempts: [Attempt(statements: [statement], record: record.unfollowed)],
            remedy: truncation)
    }

    private var missingColumn: PublishedTable.Column? {
        table.columns.first { column in !bindings.contains { $0.number == column.number } }
    }

    private func adding(_ column: PublishedTable.Column) -> Attempt {
        let type = table.type(of: column).sql
        let name =
            target.position(of: column.name) == nil ? column.name : Self.interimName(column.number)
        return Attempt(
            statements: [alter("ADD COLUMN \(name.identifier) \(type)")],
            // A failover can revert the drop of a column, whose values only a copy has.
            record: changing(needsCopy: record.shape?.column(column.number) != nil) {
                $0.append(.init(name: name, number: column.number, type: type))
            })
    }

    /// Gives the stored rows the value that they got upstream, so that readers see no nulls until the copy commits.
    private func backfilling(_ column: PublishedTable.Column) -> Attempt? {
        guard let text = column.backfill, target.position(of: column.name) == nil else {
            return nil
        }
        var attempt = adding(column)
        attempt.statements[0] += " DEFAULT \(table.type(of: column).literal(ArraySlice(text.utf8)))"
        attempt.statements.append(alter("ALTER COLUMN \(column.name.identifier) DROP DEFAULT"))
        return attempt
    }

    private var droppingKey: Attempt {
        Attempt(
            statements: [alter("DROP CONSTRAINT \(target.keyName.identifier)")]
                + keyNames.map { alter("ALTER COLUMN \($0.identifier) DROP NOT NULL") },
            record: record.unfollowed)
    }

    /// Whether another type than the usual one can store a column. An unbounded `numeric` fits until a value proves otherwise.
    private static func can(
        _ type: ValueType?, store column: PublishedTable.Column, as usual: ValueType
    ) -> Bool {
        if case .decimal = type, column.baseType == ValueType.numeric, column.dimensions == 0,
            usual == .varchar
        {
            return true
        }
        return type == .varchar || type == .timestamp && usual == .timestamptz
            || type?.includes(usual) == true
    }

    /// A number that holds both the old and the new values, if the usual type doesn't. A view permits only a wider number, which
    /// excludes text, the usual type of an unbounded `numeric`.
    private static func widened(
        _ old: ValueType, for column: PublishedTable.Column, as new: ValueType
    ) -> ValueType? {
        let wide = new == .varchar ? .decimal(precision: 38, scale: 9) : new.union(old)
        guard let wide, !new.includes(old), wide.includes(old), can(wide, store: column, as: new)
        else { return nil }
        return wide
    }

    private static func interimName(_ number: Int) -> String { "marble_column_\(number)" }

    private func column(_ binding: TableRecord.Binding) -> PublishedTable.Column? {
        table.columns.first { $0.number == binding.number }
    }

    private func alter(_ action: String) -> String { "ALTER TABLE \(target.name.sql) \(action)" }
    private func drop(_ column: String) -> String { alter("DROP COLUMN \(column.identifier)") }

    private func changing(needsCopy: Bool = false, _ body: (inout [TableRecord.Binding]) -> Void)
        -> TableRecord
    {
        var (record, bindings) = (needsCopy ? record.unfollowed : record, bindings)
        body(&bindings)
        record.bindings = bindings
        return record
    }
}
