/// How the expiry of base tables can appear among the changes that a rollup takes from a view.
package struct UpstreamExpiry: Codable, Sendable {
    /// Expiry can have reached the buckets that were frozen at this time, in microseconds since 1970.
    let horizon: Int64
    /// Whether new rows among the changes may stem from expiry, as when it changes the groups of an aggregate.
    let addsRows: Bool

    package init(horizon: Int64, addsRows: Bool) {
        (self.horizon, self.addsRows) = (horizon, addsRows)
    }
}
