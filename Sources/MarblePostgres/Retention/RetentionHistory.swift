/// What a source remembers of a target's retention, because the rows that have expired stay absent after it is lengthened or reset.
struct RetentionHistory: Codable, Equatable, Sendable {
    /// A retention column, and a period or a point in time.
    struct Limit: Codable, Equatable, Sendable {
        var column: String
        var microseconds: Int64
    }

    /// The retention that the source last saw.
    var period: Limit?
    /// Sinks may have received rows before this time, which then expired under an earlier retention.
    var horizon: Limit?

    /// Notes the present retention, at a time of the cluster's clock.
    mutating func change(to new: Limit?, atMicroseconds now: Int64) {
        guard let old = exchange(&period, with: new),
            new?.column != old.column || new?.microseconds ?? .max > old.microseconds
        else { return }
        horizon = Limit(
            column: old.column,
            microseconds: max(now &- old.microseconds, horizon?.microseconds ?? .min))
    }
}
