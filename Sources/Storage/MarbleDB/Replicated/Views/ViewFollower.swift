import MarbleArrow
import MarbleQuery
import MarbleRaft

/// Updates the definitions and positions of materialized views after a command has changed what they read
/// (`docs/internals/view-changes.md`).
struct ViewFollower {
    /// The catalog before the command.
    let before: Catalog
    let index: RaftIndex
    /// The command's commit time; 0 if it has none.
    let time: CommitTime

    /// The command has succeeded.
    ///
    /// - Returns: the views whose key may have changed.
    func follow(_ command: Command, in catalog: inout Catalog) -> [MaterializedView] {
        switch command {
        case .redefineTable(let command), .changeColumns(let command):
            guard let old = before.byID[command.tableID], let new = catalog.byName[command.name]
            else { break }
            let sources =
                command.sources.isEmpty ? Array(old.schema.fields.indices) : command.sources
            follow(old, to: new, sources: sources, in: &catalog)
        case .publishTable(let command):
            guard let old = before.byName[command.name], let new = catalog.byName[command.name]
            else { break }
            followReplacement(of: old, by: new, at: time, in: &catalog)
            if !old.primaryKey.isEmpty, old.primaryKey != new.primaryKey {
                return downstream(of: new.name)
            }
        case .changeObject(.define(let object, _), _, _) where object.kind == .view:
            guard let old = before.objects.object(.view, named: object.name),
                old.definition != object.definition
            else { break }
            for var view in before.views.all
            where view.views.contains(where: { $0.caseFolded == old.name.caseFolded }) {
                view.replacedViews = Set((view.replacedViews ?? []) + [old.name]).sorted()
                view.isOutdated = true
                store(view, staleAt: time, in: &catalog)
            }
        case .changeObject(.define(let object, _), _, _):
            if let view = catalog.views[id: object.name], let old = before.views[id: view.id],
                view.isPaused != old.isPaused
            {
                store(view, in: &catalog)
                break
            }
            guard let view = catalog.views[id: object.name], view.isPublished,
                let old = before.views.owner(of: view.name), old != view
            else { break }
            guard old.id != view.id else {
                // An outdated view is always stale, so that it counts as behind.
                store(view, staleAt: view.isOutdated == true ? time : nil, in: &catalog)
                break
            }
            followPublication(of: view, after: old, in: &catalog)
            if view.succession?.keepsKey != true { return downstream(of: view.name) }
        default: break
        }
        return []
    }

    private func downstream(of table: String) -> [MaterializedView] {
        before.views.withDownstream(before.views.readers(of: table))
    }

    /// The table has kept its rows and its journal.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    private func follow(_ old: Table, to new: Table, sources: [Int?], in catalog: inout Catalog) {
        var (names, retyped): ([String: String], Set<String>) = ([:], [])
        let fields = old.typedSchema.fields
        for case (let field, let source?) in zip(new.typedSchema.fields, sources)
        where names[fields[source].name] == nil {
            names[fields[source].name] = field.name
            if !TypeWidening.isSame(fields[source], field) { retyped.insert(fields[source].name) }
        }
        if var view = before.views.owner(of: old.name) {
            view.name = new.name
            store(view, in: &catalog)
        }
        for known in downstream(of: old.name) {
            var view = known
            let number = view.sources.firstIndex { $0.table == old.name }
            view.freeze?.rename(old.name, to: new.name, columns: names, isSource: number != nil)
            view.writableRelations = view.writableRelations?.map { $0 == old.name ? new.name : $0 }
            if let number {
                var source = view.sources[number]
                if !retyped.isDisjoint(with: source.columns) { view.isOutdated = true }
                source.original = source.original(
                    in: old.typedSchema, isIncremental: view.isIncremental)
                let columns = source.columns.map { names[$0] ?? $0 }
                if columns != source.columns, view.isIncremental {
                    let begin = before.journals[old.name]?.segments.first?.begin ?? index
                    source.renames =
                        (source.renames ?? []).filter { $0.index > begin }
                        + [ViewSource.Rename(index: index, columns: source.columns)]
                }
                (source.table, source.columns) = (new.name, columns)
                view.sources[number] = source
            }
            // A plan that is being made for an outdated view may have the former types.
            guard view != known || view.isOutdated == true else { continue }
            store(view, staleAt: view.isOutdated == true ? time : nil, in: &catalog) { position in
                let entry = position.sourceIndexes?.removeValue(forKey: old.name)
                position.sourceIndexes?[new.name] = entry
            }
        }
    }

    /// The table has other rows, and another journal.
    private func followReplacement(
        of old: Table, by new: Table, at time: CommitTime, in catalog: inout Catalog
    ) {
        for var view in catalog.views.readers(of: old.name) {
            for (number, source) in view.sources.enumerated() where source.table == old.name {
                view.sources[number].original = source.original(
                    in: old.typedSchema, isIncremental: view.isIncremental)
                if !source.hasSameTypes(in: old.typedSchema, and: new.typedSchema) {
                    view.isOutdated = true
                }
            }
            let watermark = view.streams.map { before.watermarks[$0.table]?.time ?? .beginning }
                .min()
            store(view, staleAt: time, in: &catalog) {
                $0.windows?.missedMicroseconds = watermark?.microseconds
            }
        }
    }

    private func followPublication(
        of view: MaterializedView, after old: MaterializedView, in catalog: inout Catalog
    ) {
        guard let former = before.byName[view.name], let table = catalog.byName[view.name],
            let earlier = ViewProgress(of: old, in: before.positions),
            let built = ViewProgress(of: view, in: before.positions)?.position
        else { return }
        // The replaced rows include all writes before this time.
        let origin = CommitTime(
            microseconds: max(
                built.originMicroseconds ?? 0, earlier.position.originMicroseconds ?? 0))
        var stored = view
        if built.windows?.recordedIndex != nil { stored.sources = view.sources(withRenamesOf: old) }
        store(stored, in: &catalog) { position in
            guard table.id == former.id else {
                if position.windows?.recordedIndex != nil {
                    position.staleMicroseconds = origin.microseconds
                }
                return
            }
            position.staleMicroseconds = origin.microseconds
            position.upstreamIndex = earlier.position.baseIndex
            position.frozenMicroseconds =
                earlier.position.frozenMicroseconds ?? position.frozenMicroseconds
            position.earlierOrigins = earlier.origins.entries
            guard let reached = earlier.position.windows, var own = position.windows else { return }
            (own.stageMicroseconds, own.closedMicroseconds) = (
                own.closedMicroseconds, reached.closedMicroseconds
            )
            own.openMicroseconds = [own, reached].compactMap(\.openMicroseconds).min()
            if own.recordedIndex != nil {
                // The next build replays the changes that the predecessor has left.
                (position.index, position.sourceIndexes) = (
                    earlier.position.index, earlier.position.sourceIndexes
                )
                (own.watermarks, own.missedMicroseconds) = (
                    reached.watermarks(of: old, for: view) ?? [], reached.missedMicroseconds
                )
                own.pendingLateTimes = reached.pendingLateTimes
            }
            position.windows = own
        }
        if table.id != former.id {
            followReplacement(of: former, by: table, at: origin, in: &catalog)
        }
        // The retention rules of a rollup derive from the plans of its upstream views.
        for known in downstream(of: view.name) {
            guard var rollup = catalog.views[id: known.id], let freeze = rollup.freeze else {
                continue
            }
            // Its creator isn't known to have a role for these.
            let added = Set(catalog.views.dependencies(of: rollup)).subtracting(
                before.views.dependencies(of: known))
            if !added.isEmpty {
                rollup.freeze?.readOnlyRelations = added.union(freeze.readOnlyRelations ?? [])
                    .sorted()
            }
            rollup.isOutdated = true
            store(rollup, staleAt: origin, in: &catalog)
        }
    }

    /// Stores a definition. The position changes too, so no refresh by the former definition can commit.
    ///
    /// - Parameter staleAt: if the view must be rebuilt, the time of the change that requires it.
    private func store(
        _ view: MaterializedView, staleAt: CommitTime? = nil, in catalog: inout Catalog,
        _ change: (inout ViewProgress.Position) -> Void = { _ in }
    ) {
        var view = view
        view.revision = index
        catalog.objects.add(view.object)
        guard let progress = ViewProgress(of: view, in: catalog.positions),
            let known = before.views[id: view.id]
        else { return }
        var position = progress.position
        // Release 0.5.0 omits these members here, and must store the same text. It never applies a pause.
        let isPause = view.isPaused != known.isPaused
        if !isPause { position.elapsedMicroseconds = nil }
        if !isPause, known.isPaused != true { position.confirmedMicroseconds = nil }
        if !isPause || progress.hasUnstoredCensus { position.rollup?.census = nil }
        if let staleAt {
            // Only journals show the same backlog on all replicas.
            let backlog: [CommitTime?] =
                known.isIncremental
                ? [
                    before.backlogTime(of: known, at: position),
                    before.unconsumedOrigin(of: known, at: position),
                ]
                : [
                    CommitTime(
                        microseconds: position.staleMicroseconds
                            ?? position.currentTime.microseconds)
                ]
            position.staleMicroseconds = backlog.compactMap { $0?.microseconds }.reduce(
                staleAt.microseconds > 0 ? staleAt.microseconds : position.microseconds, min)
        }
        change(&position)
        position.refreshCount &+= 1
        let stored = progress.advancing(to: position)
        catalog.positions.apply([stored], at: index)
        guard position.rollup?.census == nil else { return }
        catalog.positions.keep(census: progress.position.rollup?.census, with: stored.name)
    }
}

extension MaterializedView.Freeze {
    /// - Parameter columns: the new names by the former ones.
    fileprivate mutating func rename(
        _ table: String, to name: String, columns: [String: String], isSource: Bool
    ) {
        // A joined table may have another column of that name.
        let hasTime =
            watermarkDelayMicroseconds == nil
            || retentionRules?.contains { $0.table == table && $0.column == timeColumn } == true
        if isSource, hasTime { timeColumn = columns[timeColumn] ?? timeColumn }
        readOnlyRelations = readOnlyRelations?.map { $0 == table ? name : $0 }
        retentionRules = retentionRules?.map { rule in
            guard rule.table == table else { return rule }
            return RetentionRule(
                table: name, column: rule.column.flatMap { columns[$0] },
                secondsMin: rule.secondsMin)
        }
    }
}
