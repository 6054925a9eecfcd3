/// The names of the SQL functions for states that DuckDB lacks. Stored plans call them, and the SQL process defines them.
package enum StateFunction {
    /// All aggregates begin with it.
    package static let aggregatePrefix: String = "marble_state_"
    /// `(x)` and `(x, y)` aggregate to a `FloatSum`.
    package static let sum: String = aggregatePrefix + "sum"
    package static let products: String = aggregatePrefix + "products"
    /// `(sum)` is `FloatSum.rounded`.
    package static let rounded: String = "marble_rounded"
    /// `(products, x, y, count)` is `FloatSum.centered`.
    package static let centered: String = "marble_deviations"
    /// `(old, new, removed)`, each of which may be null.
    package static let mergeSums: String = "marble_merge_sums"
    /// `(old, new, removed, row count)`.
    package static let mergeReserves: String = "marble_merge_reserves"
    /// `(x)` aggregates to a `QuantileSketch`.
    package static let quantiles: String = aggregatePrefix + "quantiles"
    /// `(old, new, removed)`, each of which may be null.
    package static let mergeQuantiles: String = "marble_merge_quantiles"
    /// `(sketch, fraction)` is `QuantileSketch.quantile`, or NaN.
    package static let quantile: String = "marble_quantile"
    /// `()` is the number of bits of a hash that select a register in this DuckDB's `approx_count_distinct`.
    package static let registerBits: String = "marble_register_bits"
    /// It follows the name of a reserve's aggregate for the size after a refill.
    package static let refilledSuffix: String = "_refilled"

    /// `(key)` or `(key, hash, result)` aggregates to a `Reserve`.
    package static func reserve(isDescending: Bool, hasResult: Bool) -> String {
        aggregatePrefix + (hasResult ? "arg_" : "") + (isDescending ? "max" : "min")
    }
}
