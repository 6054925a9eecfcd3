internal import MarbleFlight
internal import NIOCore

/// The page that each node has for browsers. Its files are part of the program; what it shows, it asks for by actions.
enum NodePage {
    static let resources = [
        resource("/", "text/html", PackageResources.page_html),
        resource("/page.css", "text/css", PackageResources.page_css),
        resource("/page.js", "text/javascript", PackageResources.page_js),
        resource("/shards.js", "text/javascript", PackageResources.shards_js),
    ]

    private static func resource(
        _ path: String, _ type: String, _ bytes: [UInt8]
    ) -> FlightHTTPResource {
        let response = FlightHTTPResponse(
            contentType: "\(type); charset=utf-8", body: ByteBuffer(bytes: bytes))
        return FlightHTTPResource(path: path) { response }
    }
}
