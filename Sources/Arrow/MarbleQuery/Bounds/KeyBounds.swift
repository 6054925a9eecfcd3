import MarbleArrow

/// Where the keys of a condition's rows are among a table's keys (`docs/formats/keys.md`).
package struct KeyBounds: Sendable, Equatable {
    /// No row's key comes before these bytes. Empty if there is no bound.
    package var lower: [UInt8]
    /// No row's key comes behind these bytes; nil if there is no bound.
    package var upper: [UInt8]?
    /// Whether a row's key can be `upper` itself.
    package var includesUpper: Bool
    /// The only keys that rows can have, ascending, if there are at most `QueryLimits.keyPointCountMax`;
    /// else nil. None means that there are no rows.
    package var points: [[UInt8]]?

    package init(lower: [UInt8], upper: [UInt8]?, includesUpper: Bool, points: [[UInt8]]?) {
        self.lower = lower
        self.upper = upper
        self.includesUpper = includesUpper
        self.points = points
    }
}

extension KeyBounds {
    /// - Parameter points: ascending.
    init(points: [[UInt8]]) {
        self.init(
            lower: points.first ?? [], upper: points.last ?? [], includesUpper: !points.isEmpty,
            points: points)
    }

    /// - Parameter ranges: of the key's columns, in their order.
    init(_ ranges: [KeyRange]) {
        if let points = Self.points(ranges) {
            self.init(points: points)
            return
        }
        // Columns that can have only one value, then the bounds of the next one.
        var prefix: [UInt8] = []
        for range in ranges {
            if let points = range.points, points.count == 1 {
                prefix += points[0]
                continue
            }
            let end = range.upper.map { prefix + $0 } ?? ByteOrder.end(ofThoseWith: prefix)
            self.init(lower: prefix + range.lower, upper: end, includesUpper: false, points: nil)
            return
        }
        self.init(
            lower: prefix, upper: ByteOrder.end(ofThoseWith: prefix), includesUpper: false,
            points: nil)
    }

    /// Each value of the first column with each one of the second, and so on; nil if there are too many.
    private static func points(_ ranges: [KeyRange]) -> [[UInt8]]? {
        if ranges.isEmpty { return nil }
        if ranges.contains(where: { $0.points?.isEmpty == true || $0.upper?.isEmpty == true }) {
            return []
        }
        let lists: [[[UInt8]]] = ranges.compactMap(\.points)
        let count: Int = lists.reduce(1) { min($0 * $1.count, QueryLimits.keyPointCountMax + 1) }
        guard lists.count == ranges.count, count <= QueryLimits.keyPointCountMax else { return nil }
        return lists.dropFirst().reduce(lists[0]) { keys, points in
            keys.flatMap { key in points.map { key + $0 } }
        }
    }
}
