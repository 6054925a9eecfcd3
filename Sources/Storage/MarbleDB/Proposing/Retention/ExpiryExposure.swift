/// How the expiry of a base table can keep new rows from a view. The defaults assume the worst.
package struct ExpiryExposure: Sendable {
    /// The writes that can add a row to the view which equals one that the expiry removes. One refresh would net the two.
    package enum Twins: Sendable {
        /// The view has a key, so an equal row is the same row.
        case never
        /// The view has the retention column, so the written row must have expired too.
        case ofDueRows
        case ofAnyWrite
    }

    package var twins: Twins = .ofAnyWrite
    /// Whether the view may need an old row in order to evaluate a new one, as in a join.
    package var combinesRows: Bool = true
    /// Whether the expiry itself can give the view new rows, as by changing the groups of an aggregate.
    package var addsRows: Bool = true

    /// A rollup ignores expiry, so it only has to see the rows.
    package static var ofRollup: ExpiryExposure {
        var exposure = ExpiryExposure()
        (exposure.twins, exposure.combinesRows) = (.never, false)
        return exposure
    }

    package init() {}
}
