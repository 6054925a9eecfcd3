extension MetricCatalog {
    /// What is counted of each method's calls. Clients' have the label `peer` in addition.
    static func calls(_ prefix: String, of whose: String) -> [Entry] {
        [
            counter(
                "\(prefix)_calls", by: "method", "status",
                meaning: "Completed calls of \(whose), by gRPC status."),
            gauge(
                "\(prefix)_calls_open", by: "method", meaning: "Calls of \(whose) in progress."),
            times(
                "\(prefix)_call_duration", by: "method",
                meaning: "Duration of calls of \(whose)."),
            counter(
                "\(prefix)_slow_calls", by: "method",
                meaning: "Calls of \(whose) that took longer than one second.",
                details:
                    "Excludes `DoPut`, `DoExchange` and `Handshake`, whose duration the client controls"
            ),
            counter(
                "\(prefix)_messages_sent", by: "method",
                meaning: "Messages sent on calls of \(whose)."),
            counter(
                "\(prefix)_messages_received", by: "method",
                meaning: "Messages received on calls of \(whose)."),
            counter(
                "\(prefix)_bytes_sent", by: "method",
                meaning: "Message bytes sent on calls of \(whose).",
                details: "Includes the 5-byte gRPC prefix of each message"),
            counter(
                "\(prefix)_bytes_received", by: "method",
                meaning: "Message bytes received on calls of \(whose).",
                details: "Includes the 5-byte gRPC prefix of each message"),
            gauge(
                "\(prefix)_bytes_queued", by: "method",
                meaning:
                    "Bytes on calls of \(whose) waiting for the socket or the flow-control window."
            ),
            counter(
                "\(prefix)_reading_pauses", by: "method",
                meaning:
                    "Times that calls of \(whose) stopped reading to apply backpressure."
            ),
            counter(
                "\(prefix)_writing_pauses", by: "method",
                meaning:
                    "Times that calls of \(whose) waited for the socket or the flow-control window."
            ),
        ]
    }

    static let connections = [
        gauge("flight_server_connections", meaning: "Open connections to the server."),
        gauge(
            "flight_server_connections_max",
            meaning: "Maximum number of connections, given the open file limit."),
        counter(
            "flight_server_connections_accepted", meaning: "Connections accepted by the server."
        ),
        counter(
            "flight_server_connections_refused",
            meaning: "Connections rejected at the connection limit or during shutdown."),
        counter(
            "flight_server_handshake_failures",
            meaning:
                "Connections closed because of an unsupported protocol or a handshake timeout."),
        counter(
            "flight_server_plaintext_refused",
            meaning: "Plaintext connections rejected because TLS is required.",
            details: "Includes gRPC and HTTP/1.1"),
        counter(
            "flight_server_authentication_failures",
            meaning: "Authentication attempts with missing or invalid credentials.",
            details: "Calls that start together on one connection count once"),
        counter(
            "flight_server_calls_refused",
            meaning: "Requests rejected because they were not valid calls of the service."),
        counter(
            "flight_server_http_requests", by: "status",
            meaning: "Plain HTTP requests served.", details: "By HTTP status"),
        gauge(
            "flight_server_certificate_expiry_timestamp_seconds",
            meaning: "Expiry time of the server certificate, in Unix seconds.",
            details: "The earliest expiry in the certificate's chain. Only with TLS"),
        counter(
            "credentials_reload_failures", by: "credentials",
            meaning: "Failed reloads of changed credential files.",
            details: "The previous contents remain in use"),
        gauge(
            "flight_client_connections", by: "peer",
            meaning: "Open outgoing connections."),
        counter(
            "flight_client_connects", by: "peer",
            meaning: "Outgoing connections established, including reconnects.",
            details:
                "Small calls and bulk transfers use separate connections, so more than one per peer is normal"
        ),
        counter(
            "flight_client_reconnects", by: "peer",
            meaning: "Outgoing connections established to replace a closed connection."),
        counter(
            "flight_client_connect_failures", by: "peer",
            meaning: "Failed outgoing connection attempts."),
        counter(
            "flight_client_link_bytes_before_compression", by: "peer",
            meaning: "Message bytes sent on connections to another node, before compression."),
        counter(
            "flight_client_link_bytes_after_compression", by: "peer",
            meaning: "Message bytes sent on connections to another node, after compression.",
            details: "Includes data that was sent uncompressed"),
        counter(
            "flight_server_link_bytes_before_compression",
            meaning: "Message bytes sent in responses to other nodes, before compression."),
        counter(
            "flight_server_link_bytes_after_compression",
            meaning: "Message bytes sent in responses to other nodes, after compression.",
            details: "Includes data that was sent uncompressed"),
        gauge(
            "flight_client_link_round_trip_seconds", by: "peer",
            meaning: "Recent minimum round-trip time to another node."),
        gauge(
            "flight_client_link_bytes_per_second", by: "peer",
            meaning: "Measured delivery rate to another node, after compression.",
            details: "A lower bound of the link's capacity; 0 until bulk data has been sent"),
    ]
}
