internal import CMarbleKafka
internal import MarbleConnector

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// The kinds of librdkafka's clients.
enum KafkaHandle: Int32 {
    case producer, consumer

    private static let unknownProperty: Int32 = -2

    /// Creates a client, which the caller must destroy. The user's properties override `defaults`, but not `fixed`.
    func open(
        brokers: String, defaults: [String: String], _ properties: KafkaProperties,
        fixed: [String: String], configure: (OpaquePointer?) -> Void
    ) throws -> OpaquePointer {
        var configuration: OpaquePointer? = library.pointee.conf_new()
        defer { if let configuration { library.pointee.conf_destroy(configuration) } }
        var reason: [CChar] = Array(repeating: 0, count: 1024)
        func own(_ values: [String: String]) -> [(name: String, value: String, place: String)] {
            values.map { ($0.key, $0.value, $0.key) }
        }
        let all = [
            own(["bootstrap.servers": brokers]), own(KafkaProperties.common), own(defaults),
            properties.client, own(fixed),
        ]
        for (name, value, place) in all.joined() {
            switch library.pointee.conf_set(configuration, name, value, &reason, reason.count) {
            case 0: break
            case Self.unknownProperty:
                throw ConnectorError(
                    "\(place): librdkafka has no such property; see its CONFIGURATION.md")
            default:
                throw ConnectorError(
                    "\(place): librdkafka doesn't support this value of \(name); see its CONFIGURATION.md"
                )
            }
        }
        // The library's own log would bypass the removal of secrets.
        library.pointee.conf_set_log_cb(configuration, nil)
        if Confinement.current != nil {
            library.pointee.conf_set_connect_cb(configuration, BrokerGuard.callback)
        }
        configure(configuration)
        guard let client = library.pointee.new(rawValue, configuration, &reason, reason.count)
        else {
            throw ConnectorError(
                "librdkafka rejects --properties: \(properties.redacted(String(native: reason)))")
        }
        configuration = nil
        return client
    }

    /// Blocks. Nil if the brokers report no ID.
    static func clusterID(of client: OpaquePointer, timeoutMilliseconds: Int32) -> String? {
        guard let text = library.pointee.clusterid(client, timeoutMilliseconds) else { return nil }
        defer { library.pointee.mem_free(client, text) }
        return String(cString: text)
    }
}
