/// Decides when a waiting copy of a command takes over. The reports only prevent livelock; conditional commits ensure safety.
package struct Standby {
    private var lastReport: (index: UInt64, time: Duration)?

    /// A node starts a connector only once the former node has been silent, too.
    private static var patience: Duration {
        ConnectorStatus.reportInterval * (Confinement.current == nil ? 2.5 : 1.2)
    }

    package init() {}

    /// Receives the log index and the state of the current report. The first one can be this copy's own, or a predecessor's.
    package mutating func takesOver(
        report index: UInt64, state: ConnectorStatus.State?, at time: Duration
    )
        -> Bool
    {
        let isNew = lastReport.map { $0.index != index } ?? false
        return findsSilence(report: index, at: time)
            || isNew && state != .copying && state != .following
    }

    /// Whether the other copy has stopped reporting.
    package mutating func findsSilence(report index: UInt64, at time: Duration) -> Bool {
        if let lastReport, lastReport.index == index {
            return time - lastReport.time >= Self.patience
        }
        lastReport = (index, time)
        return false
    }
}
