internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Divides a scan for a top-N into ranges of its first sort column, best first, and stops once the top-N needs no further range.
///
/// A range is only a condition, so it works for every kind of row, and narrows the statement's read set as well.
struct OrderedRanges {
    /// Returns a value that at least `rank` selected rows reach; nil if there is none.
    typealias Threshold = (SQLRowSelection, _ rank: Int) throws(FlightError) -> ScanValue?

    private let order: ScanPlan.Order
    private let column: ScanColumn
    private let selection: SQLRowSelection
    /// The last value that the ranges so far include.
    private var edge: ScanValue?
    private var rank: Int
    private var hasEnded: Bool = false

    /// The rest of the table is then one range.
    private static let rankMax: Int = 1 << 20
    /// Operators above the scan hold back fewer rows than this, which the top-N then hasn't seen.
    private static let laterRankMin: Int = 2048

    init(_ order: ScanPlan.Order, by column: ScanColumn, within selection: SQLRowSelection) {
        (self.order, self.column, self.selection) = (order, column, selection)
        rank = max(order.count, 1)
    }

    /// The next range, and whether it is all that remains; nil if no further row is needed.
    mutating func next(_ threshold: Threshold) throws(FlightError) -> (
        selection: SQLRowSelection, isLast: Bool
    )? {
        guard !hasEnded else { return nil }
        let (reaching, beyond): (ScanPredicate.Sign, ScanPredicate.Sign) =
            order.isDescending ? (.greaterOrEqual, .less) : (.lessOrEqual, .greater)
        let cutoff: ScanValue? = order.cutoff()
        if let edge, let cutoff,
            (order.isDescending ? cutoff.precedes(edge) : edge.precedes(cutoff)) == false
        {
            return nil
        }
        let rest: SQLRowSelection? = edge.flatMap { column.comparison(beyond, $0) }
        var range: SQLRowSelection = selection
        if let rest { range.add(rest) }
        let isFirst: Bool = edge == nil
        edge = rank <= Self.rankMax ? try threshold(range, rank) : nil
        rank = max(rank * 16, Self.laterRankMin)
        // Rows must not be in two ranges.
        range.isExact = true
        if let bound = edge.flatMap({ column.comparison(reaching, $0) }) {
            range.add(isFirst && order.hasNullsFirst ? includingNulls(bound) : bound)
            return (range, false)
        }
        hasEnded = true
        guard let rest else { return (selection, true) }
        if let bound = cutoff.flatMap({ column.comparison(reaching, $0) }) {
            range.add(bound)
        } else if !order.hasNullsFirst {
            range = selection
            range.isExact = true
            range.add(includingNulls(rest))
        }
        return (range, true)
    }

    private func includingNulls(_ bound: SQLRowSelection) -> SQLRowSelection {
        let isNull = SQLRowSelection(condition: "\(column.field.name.sqlName) is null")
        return SQLRowSelection(joining: [bound, isNull], by: "or")
    }
}
