/// A calendar interval. Months, days and nanoseconds are stored separately, because there is no
/// fixed conversion between them.
public struct ArrowInterval: Sendable, Hashable {
    /// The number of months; a year is 12 months.
    public var months: Int32
    /// The number of days.
    public var days: Int32
    /// The number of nanoseconds.
    public var nanoseconds: Int64

    /// Creates an interval.
    public init(months: Int32 = 0, days: Int32 = 0, nanoseconds: Int64 = 0) {
        self.months = months
        self.days = days
        self.nanoseconds = nanoseconds
    }
}
