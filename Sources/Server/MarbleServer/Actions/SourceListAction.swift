internal import MarbleConnector
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The action `sources`: the system flight of that name as JSON, for the web page and `marble doctor`.
struct SourceListAction: Sendable {
    let observations: NodeObservations

    func list(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        try await observations.router.node.barrier.linearize()
        let nodes: [UInt64: ConnectorNodeReport] = ConnectorNodeReport.all(
            in: observations.database.catalog.positions
        ).mapValues { $0.report }
        return JSONWriter.object { writer in
            writer.objects("sources", observations.sourceReports(for: access)) { writer, report in
                let status: ConnectorStatus = report.status
                writer.member("source", report.name)
                writer.member("kind", status.kind)
                writer.member("state", report.state.rawValue)
                writer.member("position", status.position.map(JSONValue.string) ?? .null)
                writer.member("lag_seconds", status.lagSeconds.map(JSONValue.number) ?? .null)
                writer.member("backlog", orNull: status.backlog)
                writer.member("rows", status.rows)
                writer.member("rejected_rows", status.rejectedRows)
                writer.member("error", status.error.map(JSONValue.string) ?? .null)
                writer.member("reported_at_ms", status.reportedMilliseconds)
                writer.member("stopped_tables", report.problems.count(of: .stoppedTable))
                writer.objects("problems", report.problems.listed) { writer, problem in
                    writer.member("kind", problem.kind.rawValue)
                    writer.member("table", problem.table.map(JSONValue.string) ?? .null)
                    writer.member("message", problem.message)
                }
                writer.member("omitted_problems", report.problems.omittedCount)
                writer.member("declared", report.declared != nil)
                writer.member("node", orNull: report.declared?.node)
                writer.member("only_node", orNull: report.onlyNode(among: nodes))
                let catalog = observations.database.catalog
                let tables =
                    report.declared?.table.map { [$0] } ?? catalog.tables(ofSource: report.name)
                writer.member(
                    "tables", strings: tables.filter { access.allows(.reader, table: $0) })
            }
        }
    }
}
