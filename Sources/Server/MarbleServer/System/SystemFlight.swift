internal import MarbleArrow
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The flights that show the cluster itself: `PATH ["system", name]`, `{"system": name}`, and `marble.name` in SQL.
enum SystemFlight: String, CaseIterable {
    case activity
    case compactions
    case connectors
    case log
    case materializedViews = "materialized_views"
    case members
    case metrics
    case pins
    case shards
    case sinks
    case sources
    case sstables
    case statements
    case tables
    case transactions
    case watermarks

    init(named name: String) throws(FlightError) {
        guard let flight = SystemFlight(rawValue: name) else {
            let known = Self.allCases.map(\.rawValue).joined(separator: ", ")
            throw FlightError(
                .notFound, "there is no system flight \"\(name)\"; the system flights are \(known)")
        }
        self = flight
    }

    var descriptor: FlightDescriptor { .path(["system", rawValue]) }

    /// Whether its rows come from the replicated catalog, which a witness lacks.
    var needsCatalog: Bool {
        [.tables, .connectors, .materializedViews, .sinks, .sources, .watermarks].contains(self)
    }

    /// Whether a caller may read it.
    func isReadable(with access: TableAccess) -> Bool {
        switch self {
        // These name no table.
        case .members, .pins, .shards: true
        // `SystemFlightRows` filters their rows.
        case .compactions, .materializedViews, .metrics, .sources, .sstables, .statements, .tables:
            true
        case .activity, .connectors, .sinks, .transactions, .watermarks: true
        case .log: access.isUnrestricted
        }
    }

    var schema: ArrowSchema {
        switch self {
        case .activity:
            ArrowSchema([
                ArrowField("pid", .int32),
                ArrowField("node", .uint64, nullable: false),
                ArrowField("kind", .utf8, nullable: false),
                ArrowField("state", .utf8, nullable: false),
                ArrowField("user", .utf8),
                ArrowField("client", .utf8),
                ArrowField("client_port", .int64),
                ArrowField("application", .utf8),
                ArrowField("started", .timestamp(.millisecond, timezone: "UTC")),
                ArrowField("seconds", .float64),
                ArrowField("transaction_seconds", .float64),
                ArrowField("cursors", .int64),
                ArrowField("relation", .utf8),
                ArrowField("sql", .utf8),
                ArrowField("error", .utf8),
            ])
        case .compactions:
            ArrowSchema([
                ArrowField("table", .utf8, nullable: false),
                ArrowField("run", .uint64, nullable: false),
                ArrowField("merged_runs", .utf8),
                ArrowField("bytes", .uint64, nullable: false),
                ArrowField("state", .utf8, nullable: false),
                ArrowField("seconds", .float64),
            ])
        case .pins:
            ArrowSchema([
                ArrowField("index", .uint64, nullable: false),
                ArrowField("purpose", .utf8, nullable: false),
                ArrowField("remaining_seconds", .float64, nullable: false),
            ])
        case .shards: ShardReport.schema
        case .sinks:
            ArrowSchema([
                ArrowField("sink", .utf8, nullable: false),
                ArrowField("kind", .utf8),
                ArrowField("table", .utf8),
                ArrowField("state", .utf8, nullable: false),
                ArrowField("position", .uint64),
                ArrowField("lag_seconds", .float64),
                ArrowField("retained_bytes", .uint64),
                ArrowField("limit_bytes", .uint64),
                ArrowField("rows", .uint64),
                ArrowField("error", .utf8),
                ArrowField("reported_at", .timestamp(.millisecond, timezone: "UTC")),
                ArrowField("problems", .utf8),
            ])
        case .sources:
            ArrowSchema([
                ArrowField("source", .utf8, nullable: false),
                ArrowField("kind", .utf8, nullable: false),
                ArrowField("state", .utf8, nullable: false),
                ArrowField("position", .utf8),
                ArrowField("lag_seconds", .float64),
                ArrowField("backlog", .uint64),
                ArrowField("rows", .uint64, nullable: false),
                ArrowField("rejected_rows", .uint64, nullable: false),
                ArrowField("error", .utf8),
                ArrowField(
                    "reported_at", .timestamp(.millisecond, timezone: "UTC"), nullable: false),
                ArrowField("stopped_tables", .uint64, nullable: false),
                ArrowField("problems", .utf8),
            ])
        case .sstables:
            ArrowSchema([
                ArrowField("table", .utf8, nullable: false),
                ArrowField("file", .utf8, nullable: false),
                ArrowField("run", .uint64, nullable: false),
                ArrowField("level", .uint32, nullable: false),
                ArrowField("rows", .uint64, nullable: false),
                ArrowField("live_rows", .uint64, nullable: false),
                ArrowField("bytes", .uint64, nullable: false),
            ])
        case .statements:
            ArrowSchema([
                ArrowField("id", .uint64, nullable: false),
                ArrowField("sql", .utf8, nullable: false),
                ArrowField("user", .utf8),
                ArrowField("client", .utf8),
                ArrowField("started", .timestamp(.millisecond, timezone: "UTC"), nullable: false),
                ArrowField("seconds", .float64, nullable: false),
                ArrowField("state", .utf8, nullable: false),
            ])
        case .transactions:
            ArrowSchema([
                ArrowField("id", .uint64, nullable: false),
                ArrowField("user", .utf8),
                ArrowField("client", .utf8),
                ArrowField("started", .timestamp(.millisecond, timezone: "UTC"), nullable: false),
                ArrowField("seconds", .float64, nullable: false),
                ArrowField("idle_seconds", .float64, nullable: false),
                ArrowField("snapshot_index", .uint64),
                ArrowField("changed_bytes", .uint64, nullable: false),
            ])
        case .watermarks: WatermarkRows.schema
        case .connectors: ConnectorRows.schema
        case .log:
            ArrowSchema([
                ArrowField("index", .uint64, nullable: false),
                ArrowField("term", .uint64, nullable: false),
                ArrowField("kind", .utf8, nullable: false),
                ArrowField("table", .utf8),
                ArrowField("rows", .int64),
                ArrowField("bytes", .uint64, nullable: false),
                ArrowField("payload", .largeBinary, nullable: false),
            ])
        case .materializedViews:
            ArrowSchema([
                ArrowField("view", .utf8, nullable: false),
                ArrowField("state", .utf8, nullable: false),
                ArrowField("position", .uint64, nullable: false),
                ArrowField("lag_seconds", .float64, nullable: false),
                ArrowField("refresh", .utf8, nullable: false),
                ArrowField("strategy", .utf8, nullable: false),
                ArrowField("refresh_interval_seconds", .float64, nullable: false),
                ArrowField("node", .uint64, nullable: false),
                ArrowField("rows_examined", .uint64, nullable: false),
                ArrowField("refreshes", .uint64, nullable: false),
                ArrowField("builds", .uint64, nullable: false),
                ArrowField("ignored_changes", .uint64, nullable: false),
                ArrowField("error", .utf8),
                ArrowField("sources", .utf8, nullable: false),
                ArrowField("query", .utf8, nullable: false),
                ArrowField("key", .utf8),
                ArrowField("clock_time", .timestamp(.microsecond, timezone: "UTC")),
                ArrowField("plan_version", .uint64),
                ArrowField("late_from", .timestamp(.microsecond, timezone: "UTC")),
                ArrowField("late_to", .timestamp(.microsecond, timezone: "UTC")),
                ArrowField("refreshed_at", .timestamp(.microsecond, timezone: "UTC")),
                ArrowField("refresh_seconds", .float64),
                ArrowField("stored_bytes", .uint64),
                ArrowField("closed_until", .timestamp(.microsecond, timezone: "UTC")),
                ArrowField("held_by", .utf8),
            ])
        case .members:
            ArrowSchema([
                ArrowField("node_id", .uint64, nullable: false),
                ArrowField("endpoint", .utf8, nullable: false),
                ArrowField("kind", .utf8, nullable: false),
                ArrowField("match_index", .uint64),
                ArrowField("healthy", .bool, nullable: false),
                ArrowField("reason", .utf8),
                ArrowField("witness", .bool, nullable: false),
            ])
        case .metrics:
            ArrowSchema([
                ArrowField("name", .utf8, nullable: false),
                ArrowField("kind", .utf8, nullable: false),
                ArrowField("labels", .utf8, nullable: false),
                ArrowField("value", .float64),
                ArrowField("count", .uint64),
                ArrowField("sum", .float64),
            ])
        case .tables:
            ArrowSchema([
                ArrowField("table", .utf8, nullable: false),
                ArrowField("primary_key", .utf8),
                ArrowField("rows", .uint64, nullable: false),
                ArrowField("created_index", .uint64, nullable: false),
                ArrowField("partition_by", .utf8),
            ])
        }
    }
}

/// A ticket or command for a system flight:
/// `{"system": name, "columns": […], "limit": n, "from": index}`; `from` is for the log.
struct SystemRequest {
    var flight: SystemFlight
    var columns: [String]?
    var limit: UInt64?
    var from: UInt64?
    /// The last index of the log that SQL needs. Tickets have no such key.
    var through: UInt64 = .max

    init(_ flight: SystemFlight) {
        self.flight = flight
    }

    init(_ reader: JSONObjectReader) throws {
        var reader = reader
        flight = try SystemFlight(named: try reader.requiredString("system"))
        columns = try reader.strings("columns")
        limit = try reader.count("limit").map(UInt64.init)
        if flight == .log { from = try reader.count("from").map(UInt64.init) }
        try reader.finish()
    }

    /// The positions of the columns asked for; nil for all.
    func positions() throws(FlightError) -> [Int]? {
        guard let columns else { return nil }
        let schema = flight.schema
        var positions: [Int] = []
        for name in columns {
            guard let position = schema.index(of: name) else {
                let known = schema.fields.map(\.name).joined(separator: ", ")
                throw FlightError(
                    .invalidArgument,
                    "the system flight \"\(flight.rawValue)\" has no column \"\(name)\";"
                        + " its columns are \(known)")
            }
            positions.append(position)
        }
        return positions
    }
}

extension SystemRequest {
    /// The request as a ticket's text.
    var json: ByteBuffer {
        JSONWriter.object { writer in
            writer.member("system", flight.rawValue)
            if let columns { writer.member("columns", strings: columns) }
            if let limit { writer.member("limit", limit) }
            if let from { writer.member("from", from) }
        }
    }
}
