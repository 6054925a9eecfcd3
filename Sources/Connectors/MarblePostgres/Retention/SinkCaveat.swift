internal import MarbleConnector

/// An event after which an appending sink of a target may lack or repeat rows. The table's record stores its last occurrence.
enum SinkCaveat: String, CaseIterable {
    case omitted, presumedNew, retimed, updated, withheld, restored, truncated

    /// Nothing repairs the destination, so the report ends with time.
    private static let reportSeconds: Int64 = 86_400

    /// The problems that report a table's recent events, at a time since 1970.
    static func problems(of record: TableRecord, atSeconds now: Int64) -> [ConnectorStatus.Problem]
    {
        allCases.filter { record.caveats?[$0.rawValue] ?? .min > now - reportSeconds }.map {
            .init(.inexactSinks, table: record.name.stored, $0.message)
        }
    }

    private var message: String {
        switch self {
        case .omitted:
            "a copy has omitted rows beyond the retention, and appending sinks lack any of them that were inserted with an old time while the table was not followed, or that arrived with a partition, and so do rollups"
        case .presumedNew:
            "a copy has loaded rows beyond the retention as new rows, and appending sinks repeat any of them that had arrived ahead of their time before the source was interrupted"
        case .retimed:
            "the retention column may have changed without a trace in PostgreSQL's log, so appending sinks repeat any expired row whose time has moved into the retention"
        case .updated:
            "rows that had expired, or were about to, were updated in PostgreSQL. Appending sinks lack such an update if the row stayed expired, and have both versions if it returned"
        case .withheld:
            "a copy has omitted rows beyond an earlier retention, so that appending sinks don't repeat them. To restore them to the table anyway, run the source once with --recopy"
        case .truncated:
            "the table was truncated in PostgreSQL, so appending sinks receive any expired rows twice that are loaded there again"
        case .restored:
            "a copy has restored any rows that had expired under an earlier retention, so appending sinks may have received them twice"
        }
    }
}
