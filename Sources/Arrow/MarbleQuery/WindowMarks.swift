/// The names by which the planner of views recognizes the subquery that stands for `SESSION(…)`.
///
/// That subquery reads one with the alias `sessionAlias` and the gap in microseconds. Two levels further in, a query returns the
/// source's columns, then the time as `sessionTime`, and then the columns of the partition.
package enum WindowMarks {
    package static let sessionAlias: String = "marble_sessions_"
    package static let sessionTime: String = "marble_time"
}
