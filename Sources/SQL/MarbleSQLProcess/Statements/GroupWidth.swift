internal import MarbleFlight
internal import MarbleJSON

/// DuckDB divides by zero, which ends the process, if the states of a group's aggregates don't fit into one block.
///
/// Sizes that depend on types aren't known before binding, so this counts only the largest fixed ones.
enum GroupWidth {
    /// A block has 256 KiB, and must also hold the group's keys.
    private static let byteCountMax: Int = 255 << 10
    private static let stateByteCounts: [String: Int] = [
        "regr_r2": 128, "corr": 80, "regr_intercept": 80, "approx_count_distinct": 64,
        "regr_slope": 56,
    ]

    static func check(_ tree: SQLSyntaxTree) throws(FlightError) {
        guard !tree.functions.isDisjoint(with: stateByteCounts.keys) else { return }
        var widest: Int = 0
        tree.root?.forEachObject { node in
            let hasKeys: Bool = node["group_expressions"]?.arrayValue?.isEmpty == false
            if hasKeys || node["aggregate_handling"]?.stringValue == "FORCE_AGGREGATES" {
                widest = max(widest, byteCount(of: node))
            }
        }
        guard widest > byteCountMax else { return }
        throw .unsupported(
            "GROUP BY with more than \(byteCountMax >> 10) KiB of aggregate states per group",
            "divide the aggregates among several queries")
    }

    private static func byteCount(of select: JSONValue) -> Int {
        var total: Int = 0
        for clause in ["select_list", "having", "qualify", "modifiers"] {
            select[clause]?.forEachObject(skippingInside: isSubquery) { call in
                guard call["class"]?.stringValue == "FUNCTION",
                    let name = call["function_name"]?.stringValue
                else { return }
                total += stateByteCounts[name.lowercased()] ?? 0
            }
        }
        return total
    }

    private static func isSubquery(_ node: JSONValue) -> Bool {
        node["class"]?.stringValue == "SUBQUERY"
    }
}
