/// Window functions with the same partitions. The raw values of the coding keys in this file are the stored format.
struct Window: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case input = "input"
        case keys = "keys"
        case order = "order"
        case definitions = "definitions"
        case isRanking = "isRanking"
        case limit = "limit"
        case isStoredInView = "isStoredInView"
        case reach = "reach"
    }

    var input: Node
    var keys: [Column]
    /// The terms of the first function's `ORDER BY`.
    var order: [String]
    var definitions: [Definition]
    /// Whether its only function is a rank, which no later row affects.
    var isRanking: Bool
    /// Rows with a higher rank aren't stored.
    var limit: Int?
    /// Whether the view's table serves as its stage.
    var isStoredInView: Bool?
    /// Set if its stage is ordered, so that a refresh reads only the rows around a change. The terms of `order` are then columns.
    var reach: Reach?

    /// Whether it has no function, and only stores its input for lookups.
    var isArrangement: Bool { definitions.isEmpty }

    /// Whether it is an arrangement that keeps all rows of its input.
    var onlyArranges: Bool { isArrangement && limit == nil }

    var rowNumber: String {
        "row_number() OVER (\(keys.clause("PARTITION BY"))\(order.clause("ORDER BY")))"
    }

    /// Turns a ranking into a top N, whose stage isn't ordered.
    mutating func keepTop(_ count: Int) {
        limit = min(limit ?? .max, count)
        guard reach.take() != nil else { return }
        definitions[0].sql = String(
            definitions[0].sql.prefix { $0 != "(" } + rowNumber.drop { $0 != "(" })
    }

    static func arrangement(of input: Node, keys: [Column], order: [String]) -> Window {
        Window(
            input: input, keys: keys.distinct, order: order, definitions: [], isRanking: false,
            reach: Reach())
    }
}

/// How the results of an ordered window depend on neighboring rows.
struct Reach: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case reads = "reads"
        case affects = "affects"
        case carries = "carries"
    }

    /// The rows around one row, including its peers.
    struct Extent: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case before = "before"
            case after = "after"
            case starts = "starts"
            case ends = "ends"
        }

        /// How many groups of peers it has beyond its starts.
        var before: Int = 0
        /// The same beyond its ends.
        var after: Int = 0
        /// Expressions of the order's column. A null is the start of the partition.
        var starts: [String] = []
        /// Likewise, and a null is the end of the partition.
        var ends: [String] = []

        var isEmpty: Bool { before == 0 && after == 0 && starts.isEmpty && ends.isEmpty }
    }

    /// The rows on which a row's results depend.
    var reads: Extent = Extent()
    /// The rows whose results depend on a row.
    var affects: Extent = Extent()
    /// For each running function: its result, from its result for only the recomputed rows and the `carried` results.
    var carries: [Column: String] = [:]

    /// True for a row that is only read. Running functions are partitioned by it.
    static let contextColumn: String = "marble_context"
    /// The last term of an order in which ties matter. Each refresh thus breaks them alike.
    static let tieColumn: String = "marble_tie"

    /// A column of the last stored row before the recomputed ones; null if there is no such row.
    static func carried(_ column: String) -> String { column + "_carried" }
}
