internal import MarbleIngest

/// Finds the other sources and sinks with which a Kafka source would lose or repeat rows.
struct ConnectorConflicts {
    let options: KafkaOptions
    /// The Kafka cluster's ID.
    let cluster: String?
    /// A new source is refused, and an existing one only warns.
    let isNew: Bool

    /// How long a new source repeats the check, because a sink that starts at the same time has not reported yet.
    static let watchTime: Duration = .seconds(30)

    func check(in target: IngestTarget, progress: SourceProgress) async throws {
        guard let message = try await conflict(in: ConnectorMap(in: target)) else { return }
        guard !isNew else { throw IngestError(message) }
        progress.notice("warning: \(message)")
        progress.update { $0.error = message }
    }

    private func conflict(in map: ConnectorMap) async throws -> String? {
        if let owner = map.inflows.first(where: { $0.isExclusive && $0.table == options.table }) {
            return
                "table \"\(options.table)\" belongs to source \"\(owner.source)\", which permits no other writer; choose another --table, or retire that source with --remove"
        }
        guard let cluster,
            let sink = try await map.sink(
                delivering: options.table, to: ExternalID(kafka: cluster, topic: options.topic))
        else { return nil }
        return
            "sink \"\(sink)\" delivers table \"\(options.table)\", or a view of it, to topic \"\(options.topic)\", so its rows would circulate in a loop; choose another --table, or remove that sink with --remove"
    }
}
