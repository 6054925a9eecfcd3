internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft

/// Creates, changes and removes holds, so that the workload's tables and views record their old rows.
struct HoldClient {
    let context: WorkloadContext

    func perform(_ draws: inout WorkloadDraws) async {
        let table = draws.pick(WorkloadPlan.tables + context.views.map(\.name))
        let (id, removes) = ("\(context.makeID())", draws.number(below: 8) == 0)
        let kind = draws.number(below: 12)
        let phase = draws.pick(HoldCommand.ExpiryPhase.allCases)
        // Only the leader accepts the command.
        for node in context.cluster.nodes {
            let answer = await node.perform(timeout: WorkloadContext.timeout) { engine in
                let step: HoldCommand.Step =
                    switch engine.node.database.catalog.hold(named: table) {
                    case nil: .create(id: id, table: table)
                    case let hold? where hold.loss == nil && kind == 0: .overtake(id: hold.id)
                    case let hold? where hold.loss == nil && kind <= 3:
                        .declare(id: hold.id, appends: kind > 1)
                    case let hold? where hold.loss == nil && kind == 4:
                        .noteExpiry(id: hold.id, table: table, phase)
                    case let hold? where hold.loss == nil && !removes:
                        .advance(
                            id: hold.id, delivered: hold.offered, offered: engine.node.appliedIndex)
                    default: .remove
                    }
                return try await engine.catalog.applyHere(HoldCommand(name: table, step))
            }
            if case .success = answer { return }
        }
    }

    /// Returns the violation if a hold has lost changes without a cause. The workload never reaches the size limit.
    static func checkHolds(in catalog: SharedCatalog) -> String? {
        catalog.holdStatuses.first { $0.hasLostChanges && $0.hold.loss == nil }.map {
            "\($0.hold) has lost changes"
        }
    }
}
