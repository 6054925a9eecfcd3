package import MarbleDB

/// An evaluator that knows the buckets of rollups.
package protocol RollupEvaluator: ViewEvaluator {
    /// A time after all rows that some changes of a rollup's source take from its frozen buckets; nil if they take none.
    func cutoff(after changes: WeightedRows, for view: MaterializedView) async throws -> CommitTime?
}
