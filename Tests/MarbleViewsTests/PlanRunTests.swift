import MarbleArrow
import Testing

@testable import MarbleViews

struct PlanRunTests {
    /// Has one changed row in each table, and records what is done with it.
    private final class RecordingWorkspace: Workspace {
        func primaryKey(of table: String) -> [String] { [] }
        private let row: ScratchTable
        private(set) var calls: [String] = []
        let skipsBatches = true

        init(isRemoved: Bool) {
            row = ScratchTable(
                name: "row",
                .init(
                    rowCount: 1, insertedCount: isRemoved ? 0 : 1,
                    removedCount: isRemoved ? 1 : 0, columnsWithNulls: []))
        }

        func changes(of table: String) -> ScratchTable? { row }
        func fields(_ names: [String], of table: String) -> [ArrowField] { [] }
        func rows(inRanges ranges: ScratchTable, of table: String, before: Int, after: Int)
            -> ScratchTable
        { row }
        func texts(of query: String) -> [[String?]] { [] }

        func store(_ query: String) -> ScratchTable {
            calls.append("store")
            return row
        }

        func apply(_ changes: ScratchTable, to table: String) { calls.append("apply") }
        func insert(_ query: String, into table: String) { calls.append("insert") }
        func store(_ query: String, orElse _: () -> String?) -> ScratchTable { store(query) }
        func store(_ rows: WeightedBatch) -> ScratchTable { store("") }
        func rows(withKeys keys: ArrowRecordBatch, of table: String, columns: [String])
            -> ArrowRecordBatch?
        { nil }
    }

    @Test(arguments: [false, true])
    func `a result is stored first only if it removes rows`(isRemoved: Bool) async throws {
        var plan = ViewPlan()
        plan.operators = [
            Operator(kind: .source(table: "t", names: ["marble_c0": "id"]), columns: ["marble_c0"])
        ]
        let workspace = RecordingWorkspace(isRemoved: isRemoved)
        _ = try await PlanRun(plan, view: ("v", ["id"]), stageTables: [])
            .refresh(in: workspace, times: [], scattersIdenticalRows: false, expiry: nil)
        #expect(workspace.calls == (isRemoved ? ["store", "apply"] : ["insert"]))
    }
}
