internal import CMarbleKafka
internal import MarbleConnector

private var library: UnsafePointer<marble_kafka> { marble_kafka_functions() }

/// The settings of a topic that concern sources and sinks.
struct TopicSettings: Sendable {
    let values: [String: String]

    var cleanupPolicy: String? { values["cleanup.policy"] }
    var batchByteCountMax: Int? { values["max.message.bytes"].flatMap { Int($0) } }

    /// For how long compaction keeps a tombstone; nil if the topic isn't compacted.
    var tombstoneMilliseconds: Int64? {
        let policies = cleanupPolicy?.split { $0 == "," || $0.isWhitespace } ?? []
        return policies.contains("compact")
            ? values["delete.retention.ms"].flatMap { Int64($0) } : nil
    }
}

/// Administrative requests about one topic, over the connections of a producer or consumer. Its methods block.
struct AdminCalls {
    let name: String
    let client: OpaquePointer
    let topic: OpaquePointer
    /// Throws unless an error code is 0.
    let check: (Int32) throws -> Void

    /// Constants of `rdkafka.h`.
    static let timedOut: Int32 = -185
    static let unsupported: Int32 = -165
    private static let topicResource: Int32 = 2
    private static let timeoutMilliseconds: Int32 = 10_000

    /// Fetches the topic's leaders, which a producer would otherwise find a second later. Returns a broker that is available.
    @discardableResult
    func locate() throws -> Int32 {
        var metadata: UnsafePointer<marble_kafka_metadata>?
        try check(library.pointee.metadata(client, 0, topic, &metadata, Self.timeoutMilliseconds))
        defer { library.pointee.metadata_destroy(metadata) }
        guard let found = metadata?.pointee, found.broker_count > 0 else { return -1 }
        // A bootstrap connection has no ID. The description of a broker begins with its ID.
        return found.answering_broker >= 0
            ? found.answering_broker : found.brokers.load(as: Int32.self)
    }

    /// Nil if the brokers don't describe topics.
    func settings() throws -> TopicSettings? {
        let options = library.pointee.AdminOptions_new(client, 0)
        defer { library.pointee.AdminOptions_destroy(options) }
        // Any broker can answer, but the library would wait for the controller.
        _ = library.pointee.AdminOptions_set_broker(options, try locate(), nil, 0)
        var resource = library.pointee.ConfigResource_new(Self.topicResource, name)
        defer { library.pointee.ConfigResource_destroy(resource) }
        let event = try response {
            library.pointee.DescribeConfigs(client, &resource, 1, options, $0)
        }
        defer { library.pointee.event_destroy(event) }
        guard library.pointee.event_error(event) != Self.unsupported else { return nil }
        try check(library.pointee.event_error(event))
        guard let result = Self.items(library.pointee.DescribeConfigs_result_resources, event).first
        else { return nil }
        try check(library.pointee.ConfigResource_error(result))
        let entries = Self.items(library.pointee.ConfigResource_configs, result).map {
            (
                String(native: library.pointee.ConfigEntry_name($0)),
                String(native: library.pointee.ConfigEntry_value($0))
            )
        }
        return TopicSettings(values: Dictionary(entries) { $1 })
    }

    /// Also nil if the user may not describe the topic.
    func permittedSettings() throws -> TopicSettings? {
        do { return try settings() } catch let error as ConnectorError where !error.isTransient {
            return nil
        }
    }

    /// Returns an event, which the caller must destroy.
    func response(to request: (_ queue: OpaquePointer?) -> Void) throws -> OpaquePointer? {
        let queue = library.pointee.queue_new(client)
        defer { library.pointee.queue_destroy(queue) }
        request(queue)
        let event = library.pointee.queue_poll(queue, Self.timeoutMilliseconds)
        if event == nil { try check(Self.timedOut) }
        return event
    }

    static func items(
        _ list: (OpaquePointer?, UnsafeMutablePointer<Int>?) -> UnsafePointer<OpaquePointer?>?,
        _ owner: OpaquePointer?
    ) -> [OpaquePointer] {
        var count = 0
        let start = list(owner, &count)
        return UnsafeBufferPointer(start: start, count: count).compactMap { $0 }
    }
}
