internal import MarbleConnector
internal import MarbleDB
internal import MarbleEngine
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The action `sinks`: the system flight of that name as JSON, for the web page and `marble doctor`.
struct SinkListAction: Sendable {
    let observations: NodeObservations

    func list(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        try await observations.router.node.barrier.linearize()
        let nodes: [UInt64: ConnectorNodeReport] = ConnectorNodeReport.all(
            in: observations.database.catalog.positions
        ).mapValues { $0.report }
        return JSONWriter.object { writer in
            writer.objects("sinks", observations.sinkReports(for: access)) { writer, report in
                let status = report.command?.status
                writer.member("sink", report.name)
                writer.member("kind", (status?.kind).map(JSONValue.string) ?? .null)
                writer.member("table", report.table.map(JSONValue.string) ?? .null)
                writer.member("state", report.state.rawValue)
                writer.member("declared", report.command?.declared != nil)
                writer.member("node", orNull: report.command?.declared?.node)
                writer.member("only_node", orNull: report.command?.onlyNode(among: nodes))
                writer.member("position", orNull: report.position)
                writer.member("lag_seconds", report.lagSeconds.map(JSONValue.number) ?? .null)
                writer.member("retained_bytes", orNull: report.retainedByteCount)
                writer.member("limit_bytes", orNull: report.byteCountMax)
                writer.member("rows", orNull: status?.rows)
                writer.member("error", status?.error.map(JSONValue.string) ?? .null)
                writer.member(
                    "reported_at_ms", orNull: status.map { UInt64($0.reportedMilliseconds) })
                writer.objects("problems", report.problems) { writer, problem in
                    writer.member("kind", problem.kind.rawValue)
                    writer.member("critical", problem.isCritical)
                    writer.member("message", problem.message)
                    writer.member("remedy", problem.remedy)
                }
            }
        }
    }
}
