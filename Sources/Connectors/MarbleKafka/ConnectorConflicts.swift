internal import MarbleConnector

/// Finds the other sources and sinks with which a Kafka source would lose or repeat rows.
struct ConnectorConflicts {
    let options: KafkaOptions
    /// The Kafka cluster's ID.
    let cluster: String?
    /// A new source is refused. An existing one reports a problem, because a view's filter may end its loop on purpose.
    var isNew: Bool
    /// When the present period of `watchTime` began.
    var periodStart: ContinuousClock.Instant = .now

    /// How long a source counts as new, because a sink that starts at the same time has not reported yet. Later checks have this interval.
    private static let watchTime: Duration = .seconds(30)

    func check(in target: ConnectorClient, progress: ConnectorProgress) async throws {
        let message = try await conflict(in: ConnectorMap(in: target))
        if let message, isNew { throw ConnectorError(message) }
        let problem = message.map { ConnectorStatus.Problem(.conflict, table: options.table, $0) }
        progress.update { $0.replaceProblems(of: .conflict, with: problem) }
    }

    /// Repeats the check if that is due.
    mutating func checkAgain(in target: ConnectorClient, progress: ConnectorProgress) async throws {
        let hasElapsed = .now - periodStart >= Self.watchTime
        if hasElapsed {
            isNew = false
            periodStart = .now
        }
        if isNew || hasElapsed { try await check(in: target, progress: progress) }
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
