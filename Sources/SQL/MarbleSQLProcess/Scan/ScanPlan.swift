internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// What DuckDB's optimizer has derived for one scan (`docs/internals/scans.md`).
package struct ScanPlan: Sendable {
    /// A top-N that consumes the scan's rows, and sorts by one of its columns first.
    struct Order: Sendable {
        var column: Int
        /// How many rows it keeps.
        var count: Int
        var isDescending: Bool
        var hasNullsFirst: Bool
        /// The value of its last row, once it has `count` rows. To be called only while the scan is asked for a batch.
        var cutoff: @Sendable () -> ScanValue?
    }

    /// An aggregate of which the holders of remote shards can compute their part.
    struct Partials: Sendable {
        /// The groups, followed by the aggregates' states.
        var selectList: String
        var groupCount: Int
        /// The scan's predicate without the keys of joins.
        var predicate: ScanPredicate
    }

    /// The table's columns; nil for those that aren't the table's, whose values nobody looks at.
    var columns: [Int?]
    var predicate: ScanPredicate = .all([])
    var order: Order?
    /// Any rows of this number suffice.
    var rowLimit: Int?
    /// SQL for holders: the filters, empty if there are none; `ORDER BY` and `LIMIT`; `LIMIT` alone; and what `DISTINCT ON` takes.
    var holderClauses: (filter: String, top: String?, limit: String?, distinct: String?)?
    var partials: Partials?
    /// Whether the scan returns the result of `partials` instead of rows.
    var isPartials: Bool = false

    /// The plan of a DuckDB without hooks.
    init(columns: [Int?]) { self.columns = columns }

    init(json text: ByteBuffer, cutoff: @escaping @Sendable () -> ScanValue?) throws(FlightError) {
        guard let json = try? JSONValue(parsing: text, subject: "the plan"),
            let columns = json["columns"]?.arrayValue, let predicate = json["predicate"]
        else { throw FlightError(.internal, "the plan of a scan is malformed") }
        func integer(_ value: JSONValue?) -> Int? { value?.integerValue.map { Int($0) } }
        self.columns = columns.map(integer)
        self.predicate = ScanPredicate(predicate)
        if let order = json["order"], let column = integer(order["column"]),
            let count = integer(order["count"])
        {
            self.order = Order(
                column: column, count: count, isDescending: order["descending"] == .bool(true),
                hasNullsFirst: order["nulls_first"] == .bool(true), cutoff: cutoff)
        }
        holderClauses = json["where"]?.stringValue.map {
            (
                $0, json["top"]?.stringValue, json["limit"]?.stringValue,
                json["distinct"]?.stringValue
            )
        }
        if let partials = json["partials"], let list = partials["select"]?.stringValue,
            let groupCount = integer(partials["groups"]), let predicate = partials["predicate"]
        {
            self.partials = Partials(
                selectList: list, groupCount: groupCount, predicate: ScanPredicate(predicate))
        }
        rowLimit = integer(json["row_limit"])
        isPartials = json["is_partials"] == .bool(true)
    }
}
