internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore
internal import MarbleViews

/// Decides where a view is refreshed, from its plan and from the partitioning of its tables.
struct ViewPlacer {
    /// What a plan allows for one partitioning of its tables.
    struct Choices: Sendable {
        var isColocated: Bool = false
        /// Both nil unless the shards can compute partial results.
        var shares: (reduce: PlanShare?, combine: PlanShare?)
        var hasPartitionedSource: Bool = false

        func placement(hasReaders: Bool) -> RefreshPlacement {
            if isColocated, !hasReaders { return .shards }
            if shares.reduce != nil { return .combined }
            guard hasPartitionedSource else {
                return .oneNode(reason: "none of its tables is partitioned")
            }
            return .oneNode(
                reason: isColocated
                    ? "another materialized view reads it"
                    : "its rows depend on several shards at once, or it is not partitioned like its tables"
            )
        }
    }

    let sql: SQLService

    func placement(of view: MaterializedView, in state: DatabaseState, hasReaders: Bool)
        -> RefreshPlacement
    {
        ((try? choices(for: view, in: state)) ?? Choices()).placement(hasReaders: hasReaders)
    }

    func share(_ step: ViewRefresh.Step, of view: MaterializedView, in state: DatabaseState) throws
        -> PlanShare
    {
        let shares = try choices(for: view, in: state).shares
        let share = if case .reduce = step { shares.reduce } else { shares.combine }
        guard let share else { throw FlightError(.internal, "the view has no partial results") }
        return share
    }

    /// The lines of `EXPLAIN` about the view's shards and nodes.
    ///
    /// - Parameter new: nil for a view that is in the catalog.
    func explanation(of view: MaterializedView, new: ViewCompiler.Compiled?) throws -> String {
        let catalog = sql.host.database.catalog
        let (choices, columns): (Choices, [String]?)
        if let new {
            var own = Self.choices(for: new.program.plan, sources: new.sources)
            own.isColocated = new.layout?.stageHashes != nil
            choices = own
            columns = new.layout.map {
                $0.rowHash?.columns.map { new.schema.fields[$0].name } ?? []
            }
        } else {
            let state = try sql.host.database.reader.state(
                of: view.sources.map(\.table) + view.ownTables, allowsCaseVariants: true
            ).byOwnNames
            choices = try self.choices(for: view, in: state)
            columns = try state.outline(of: view.table).hashedColumns
        }
        let obstacle =
            choices.hasPartitionedSource || !view.isIncremental
            ? catalog.obstacle(toSharingRefreshOf: view) : nil
        let place =
            switch obstacle.map(RefreshPlacement.oneNode)
                ?? choices.placement(hasReaders: !catalog.views.readers(of: view.name).isEmpty)
            {
            case .shards: "the holders of the shards"
            case .combined: "the holders of the shards, and one node that combines their results"
            case .oneNode(let reason): "one node, because \(reason)"
            }
        let partitioning = columns.map {
            "Partitioned by: \($0.isEmpty ? "no columns" : $0.sqlList)\n"
        }
        return "\(partitioning ?? "")Runs on: \(place)"
    }

    /// Each round asks for them, and decoding the plan would be a large part of its cost.
    private func choices(for view: MaterializedView, in state: DatabaseState) throws -> Choices {
        let sources = try view.sources.map { try state.outline(of: $0.table) }
        let own = try view.ownTables.map { try state.outline(of: $0) }
        let key =
            [view.programID]
            + (sources + own).map { "\($0.name) \($0.id) \($0.partitioning != nil)" }
        if let known = sql.resources.viewChoices[key] { return known }
        let plan = try ViewProgram(view).plan
        var choices = Self.choices(for: plan, sources: sources)
        if let plan, let hash = try state.outline(of: view.table).partitioning?.rowHash {
            choices.isColocated = try PlanDistribution(plan, tables: sources).isColocated(
                view: hash.columns, keepsBlocks: hash.keepsBlocks,
                stages: view.stageTables.map { try state.outline(of: $0).hash })
        }
        sql.resources.viewChoices.insert(choices, for: key)
        return choices
    }

    private static func choices(for plan: ViewPlan?, sources: [DatabaseState.TableOutline])
        -> Choices
    {
        guard let plan else { return Choices() }
        let distribution = PlanDistribution(plan, tables: sources)
        return Choices(
            shares: (
                PlanShare(distribution, of: plan, combines: false),
                PlanShare(distribution, of: plan, combines: true)
            ), hasPartitionedSource: sources.contains { $0.partitioning != nil })
    }
}
