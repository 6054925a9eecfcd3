/// Counts and checksums of a rollup's source rows, by ranges of their time. With them, the next rebuild can rule out late rows in
/// buckets whose results it can't compare (`docs/internals/view-rollups.md`).
package struct SourceCensus {
    /// Those of the previous build, as `docs/formats/views.md` describes them.
    private let ranges: [[Int64]]?
    /// Whether each change of the source rebuilds the rollup, so that the previous census is recent.
    private let isFrequent: Bool

    private static let rangeCountMax: Int = 48
    private static let fields: [String] = ["low", "high", "row_count", "checksum", "layout"]

    package init(previous ranges: [[Int64]]?, isFrequent: Bool) {
        self.ranges = ranges?.filter { $0.count == Self.fields.count }
        self.isFrequent = isFrequent
    }

    /// The query for the ranges of this build; nil if no later build would use them.
    func taking(of source: String, _ freeze: Freeze, in plan: ViewPlan, frozenAt time: Int64)
        -> String?
    {
        guard isFrequent || freeze.inheritedMicroseconds != nil else { return nil }
        let open = "(\(freeze.firstOpenBucket(at: "\(time)", in: plan)))"
        var keys = ["greatest(b, \(open))", "b < \(open)"]
        if let inherited = freeze.inheritedMicroseconds {
            keys.append("b > (\(freeze.firstOpenBucket(at: "\(inherited)", in: plan)))")
        }
        // Expiry can hide a late row of its own range, so the oldest ranges are the shortest.
        if isFrequent { keys.append("floor(log2(1 + (t - CAST(oldest AS DOUBLE)) / 1e6))") }
        let values = ["min(low)", "max(high)", "sum(n)", "sum(h)", Self.layout(of: plan)]
        return """
            SELECT \(zip(values, Self.fields).map { "CAST(\($0) AS VARCHAR) AS \($1)" }.list) \
            FROM (SELECT min(t) AS low, max(t) AS high, count(*) AS n, sum(h) AS h, \
            row_number() OVER (ORDER BY min(t)) AS place FROM (\(Self.rows(of: source, freeze, in: plan))), \
            (SELECT min(\(freeze.sourceMicroseconds)) AS oldest FROM \(source)) \
            WHERE t IS NOT NULL AND (\(isFrequent) OR b < \(open)) GROUP BY \(keys.list)) \
            GROUP BY least(place, \(Self.rangeCountMax))
            """
    }

    /// The query for the buckets that may have gained or changed rows since the previous build.
    ///
    /// Without a previous census, as during an upgrade, any bucket may have.
    ///
    /// - Parameter cutoff: the rows with an earlier time may have expired.
    func changedBuckets(of source: String, _ freeze: Freeze, in plan: ViewPlan, cutoff: Int64?)
        -> String
    {
        let rows = Self.rows(of: source, freeze, in: plan)
        guard let ranges, !ranges.isEmpty else { return "SELECT b FROM (\(rows))" }
        let values = ranges.map { "(\($0.map { "CAST(\($0) AS BIGINT)" }.list))" }
        let count = "sum(count(*)) OVER (PARTITION BY low)"
        let isSame =
            "\(count) = row_count AND (sum(sum(h)) OVER (PARTITION BY low) = checksum OR layout <> \(Self.layout(of: plan)))"
        // A cleanup takes the oldest rows. Expiry can also replace those of an upstream aggregate.
        var losses = ["\(count) < row_count AND low = min(low) OVER ()"]
        if let cutoff { losses.append("\(count) <= row_count AND low < \(cutoff)") }
        return """
            SELECT b FROM (\(rows)) LEFT JOIN (VALUES \(values.list)) AS marble_census(\(Self.fields.list)) \
            ON t BETWEEN low AND high GROUP BY b, \(Self.fields.list) \
            QUALIFY (\(([isSame] + (isFrequent ? losses : [])).disjunction)) IS NOT TRUE
            """
    }

    /// The bucket, the time and the checksum of each row.
    private static func rows(of source: String, _ freeze: Freeze, in plan: ViewPlan) -> String {
        // An upstream view can round differently, or order a list differently, each time that it is computed.
        let values = columns(of: plan).filter { !$0.type.contains("[") }.map {
            $0.type == "DOUBLE" ? "TRY_CAST(\($0.name) AS FLOAT)" : $0.name
        }
        return """
            SELECT \(freeze.sourceBucket) AS b, \(freeze.sourceMicroseconds) AS t, \
            hash(hash(\(values.list))) >> 40 AS h FROM \(source)
            """
    }

    /// Checksums are only comparable if this expression has the same value.
    private static func layout(of plan: ViewPlan) -> String {
        let text = columns(of: plan).map { "\($0.name) \($0.type)" }.list
        return "(hash(version(), \(text.quotedText)) >> 40)"
    }

    private static func columns(of plan: ViewPlan) -> [(name: String, type: String)] {
        guard case .source(_, let names) = plan[0].kind else {
            preconditionFailure("the plan of a rollup begins with its source")
        }
        return names.map { ($1.quotedName, plan.type(of: $0)) }.sorted { $0 < $1 }
    }
}
