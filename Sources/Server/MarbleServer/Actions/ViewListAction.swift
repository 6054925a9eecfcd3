internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The action `materialized_views`: the state of each view for the web page, and its dependencies for dbt.
struct ViewListAction: Sendable {
    let observations: NodeObservations

    func list(_ reader: JSONObjectReader, for access: TableAccess) async throws -> ByteBuffer {
        try reader.finish()
        try await observations.router.node.barrier.linearize()
        return JSONWriter.object { writer in
            writer.objects("views", observations.viewStatuses(for: access)) { writer, status in
                let view: MaterializedView = status.view
                writer.member("view", view.name)
                writer.member("state", status.state.rawValue)
                writer.member("lag_seconds", status.lagSeconds)
                writer.member("refresh", view.isIncremental ? "incremental" : "full")
                writer.member("sources", strings: view.sources.map(\.table))
                let readable = view.sources.filter { access.allows(.reader, table: $0.table) }
                writer.objects("source_columns", readable) { writer, source in
                    writer.member("table", source.table)
                    writer.member("columns", strings: source.columns)
                }
                writer.member("inlined_views", strings: view.views)
                writer.member("freezes", view.freeze != nil)
                if status.hasFailedUpstream { writer.member("upstream_failed", true) }
                if status.hasPausedUpstream { writer.member("upstream_paused", true) }
                if status.isLate { writer.member("late", true) }
                if status.isOverdue { writer.member("overdue", true) }
                if let error: String = status.error {
                    writer.member("error", access.shown(error: error, of: view))
                }
            }
        }
    }
}
