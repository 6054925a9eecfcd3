internal import MarbleFlight
internal import NIOCore

/// The page that each node has for browsers. Its files are part of the program; what it shows, it asks for by actions.
enum NodePage {
    static let resources = [
        resource("/", "text/html", PackageResources.page_html),
        resource("/page.css", "text/css", PackageResources.page_css),
        resource("/page.js", "text/javascript", PackageResources.page_js),
        module("activity", PackageResources.activity_js),
        module("calls", PackageResources.calls_js),
        module("clipboard", PackageResources.clipboard_js),
        module("cluster", PackageResources.cluster_js),
        module("columns", PackageResources.columns_js),
        module("csv", PackageResources.csv_js),
        module("dom", PackageResources.dom_js),
        module("editor", PackageResources.editor_js),
        module("format", PackageResources.format_js),
        module("history", PackageResources.history_js),
        module("ingest", PackageResources.ingest_js),
        module("layout", PackageResources.layout_js),
        module("live", PackageResources.live_js),
        module("login", PackageResources.login_js),
        module("monitor", PackageResources.monitor_js),
        module("moves", PackageResources.moves_js),
        module("nodes", PackageResources.nodes_js),
        module("pipeline", PackageResources.pipeline_js),
        module("placement", PackageResources.placement_js),
        module("plot", PackageResources.plot_js),
        module("problems", PackageResources.problems_js),
        module("rates", PackageResources.rates_js),
        module("reader", PackageResources.reader_js),
        module("result", PackageResources.result_js),
        module("runner", PackageResources.runner_js),
        module("series", PackageResources.series_js),
        module("source", PackageResources.source_js),
        module("statements", PackageResources.statements_js),
        module("steps", PackageResources.steps_js),
        module("storage", PackageResources.storage_js),
        module("tables", PackageResources.tables_js),
        module("throughput", PackageResources.throughput_js),
        module("ticks", PackageResources.ticks_js),
        module("views", PackageResources.views_js),
    ]

    private static func module(_ name: String, _ bytes: [UInt8]) -> FlightHTTPResource {
        resource("/modules/\(name).js", "text/javascript", bytes)
    }

    private static func resource(
        _ path: String, _ type: String, _ bytes: [UInt8]
    ) -> FlightHTTPResource {
        let response = FlightHTTPResponse(
            contentType: "\(type); charset=utf-8", body: ByteBuffer(bytes: bytes))
        return FlightHTTPResource(path: path) { response }
    }
}
