internal import MarbleCluster
internal import MarbleMetrics

extension PeerPathReport {
    /// The path's metrics.
    var observations: [MetricObservation] {
        let dimensions = [("peer", peer), ("address", address)]
        var observations = [
            MetricObservation("peer_path_up", roundTrip == nil ? 0 : 1, dimensions: dimensions)
        ]
        if let roundTrip {
            observations.append(
                MetricObservation(
                    "peer_path_round_trip_seconds", roundTrip / .seconds(1), dimensions: dimensions)
            )
        }
        for (label, count) in [
            ("peer_path_sent_bytes", sentByteCount),
            ("peer_path_received_bytes", receivedByteCount),
            ("peer_path_failovers", failoverCount),
        ] {
            observations.append(
                MetricObservation(label, Double(count), dimensions: dimensions, isCounter: true))
        }
        return observations
    }
}
