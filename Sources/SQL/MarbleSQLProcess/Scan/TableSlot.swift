internal import MarbleArrow
internal import Synchronization

/// A table in a kept plan. It has fixed columns, and other rows for each execution.
final class TableSlot: SQLTableSource {
    let name: String
    let schema: ArrowSchema
    private let state: Mutex<(table: (any SQLTableSource)?, wasBound: Bool)> = Mutex((nil, false))

    init(name: String, schema: ArrowSchema) { (self.name, self.schema) = (name, schema) }

    /// Nil between refreshes.
    var table: (any SQLTableSource)? {
        get { state.withLock(\.table) }
        set { state.withLock { $0.table = newValue } }
    }

    var rowCount: Int { table?.rowCount ?? 0 }
    var isCountedByScan: Bool { true }

    /// They promise nothing about the rows, unless holders compute a part of the plan, which then serves one execution.
    var traits: SQLTableTraits {
        var traits = (table as? NodeTable)?.traits ?? SQLTableTraits(estimatedRowCount: rowCount)
        (traits.hasBounds, traits.isReusable) = (false, !traits.hasHolders)
        return traits
    }

    func read(_ columns: [Int]) -> any SQLBatchSource {
        preconditionFailure("a scan reads the table in a slot, and \(name) has none")
    }

    func noteBinding() { state.withLock { $0.wasBound = true } }

    /// Whether DuckDB has bound a scan of it since the last call.
    func takeBinding() -> Bool { state.withLock { exchange(&$0.wasBound, with: false) } }
}
