/// Ranges of several conditions about one column.
extension KeyRange {
    /// What is in both.
    func intersection(_ other: KeyRange) -> KeyRange {
        let ends = [upper, other.upper].compactMap { $0 }
        var both = KeyRange(
            lower: ByteOrder.isLess(lower, other.lower) ? other.lower : lower,
            upper: ends.min(by: ByteOrder.isLess), isFilled: isFilled && other.isFilled)
        guard let counted = points ?? other.points else { return both }
        let otherPoints = points == nil ? nil : other.points
        both.points = counted.filter { point in
            guard both.contains(point) else { return false }
            guard let otherPoints else { return true }
            let position = otherPoints.firstPosition { !ByteOrder.isLess($0, point) }
            return position < otherPoints.count && otherPoints[position] == point
        }
        return both
    }

    private func contains(_ point: [UInt8]) -> Bool {
        !ByteOrder.isLess(point, lower) && upper.map { ByteOrder.isLess(point, $0) } ?? true
    }

    /// Bounds around all of several ranges; their points together, as long as they are few.
    static func around(_ ranges: [KeyRange]) -> KeyRange {
        // Those without any values would have no part in the bounds, but in the least of them.
        let ranges = ranges.filter { $0.upper?.isEmpty != true && $0.points?.isEmpty != true }
        guard let first = ranges.first else { return .none }
        var around = KeyRange(lower: first.lower, upper: first.upper, isFilled: false)
        var pointCount = 0
        for range in ranges {
            if ByteOrder.isLess(range.lower, around.lower) { around.lower = range.lower }
            if let upper = around.upper {
                around.upper = range.upper.map { ByteOrder.isLess(upper, $0) ? $0 : upper }
            }
            pointCount += range.points?.count ?? QueryLimits.keyPointCountMax + 1
            if pointCount > QueryLimits.keyPointCountMax { pointCount = .max / 2 }
        }
        if pointCount <= QueryLimits.keyPointCountMax {
            around.points = ranges.flatMap { $0.points ?? [] }.sorted(by: ByteOrder.isLess)
                .removingRepeated(by: ==)
        }
        return around
    }

    /// What isn't in the range, if that is one range as well; else everything.
    var complement: KeyRange {
        guard isFilled else { return .all }
        if let upper, lower.isEmpty { return KeyRange(lower: upper, upper: nil) }
        return upper == nil && !lower.isEmpty ? KeyRange(lower: [], upper: lower) : .all
    }
}
