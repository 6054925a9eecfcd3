import Foundation
import MarbleServer

extension ClusterOverview {
    /// Below this round trip, a cluster without zones counts as local.
    private static let distantRoundTripSeconds: Double = 0.01

    /// A table of each node's zone and its round trips to the others; empty for a local cluster without zones.
    var networkLines: [String] {
        let networks: [NetworkStatus] = ownStatuses.compactMap(\.network)
        let isDistant: Bool = networks.flatMap(\.peers).contains {
            $0.roundTripSeconds ?? 0 >= Self.distantRoundTripSeconds
        }
        guard isDistant || networks.contains(where: { $0.zone != nil }) else { return [] }
        let ids: [Int64] = nodes.map(\.member.nodeID)
        let rows: [[String]] = nodes.map { node in
            let network: NetworkStatus? = ownStatus(node)?.network
            return [String(node.member.nodeID), network?.zone ?? "-"]
                + ids.map { network?[$0]?.roundTripSeconds.map(roundTripText(seconds:)) ?? "-" }
        }
        return ["zones and round trips (ms)"]
            + TextTable(rows: [["NODE", "ZONE"] + ids.map { "TO \($0)" }] + rows).lines
    }
}

/// A round-trip time in milliseconds, without the unit.
func roundTripText(seconds: Double) -> String {
    String(format: seconds < 0.01 ? "%.1f" : "%.0f", seconds * 1000)
}
