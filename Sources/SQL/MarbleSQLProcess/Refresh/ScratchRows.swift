internal import MarbleArrow
internal import Synchronization

/// An intermediate result in this process's memory.
struct ScratchRows: SQLTableSource {
    let rows: ArrowRecordBatch

    var name: String { "scratch" }
    var schema: ArrowSchema { rows.schema }
    var rowCount: Int { rows.rowCount }

    func read(_ columns: [Int]) -> any SQLBatchSource { Batches(rows.select(columns)) }

    private final class Batches: SQLBatchSource {
        private let rows: ArrowRecordBatch
        private let position: Atomic<Int> = Atomic(0)

        /// Each thread takes so many rows at a time.
        private static let rowCountMax: Int = 1 << 16

        init(_ rows: ArrowRecordBatch) { self.rows = rows }

        func next() -> SQLBatch? {
            let start = position.add(Self.rowCountMax, ordering: .relaxed).oldValue
            guard start < rows.rowCount else { return nil }
            return .rows(
                rows.slice(offset: start, length: min(Self.rowCountMax, rows.rowCount - start)))
        }

        func cancel() {}
    }
}
