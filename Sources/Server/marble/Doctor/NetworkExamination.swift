import MarbleEnvironment
import MarbleServer

/// Checks a cluster's zones, and its timeouts and socket buffers against the measured links.
struct NetworkExamination: Sendable {
    private let diagnosis: NetworkDiagnosis
    private let voterCount: Int

    init(_ overview: ClusterOverview) {
        voterCount = overview.nodes.count(where: \.member.isVoter)
        diagnosis = NetworkDiagnosis(
            overview.nodes.map { node in
                let status: NodeStatus? = overview.ownStatus(node)
                var examined = NetworkDiagnosis.Node(
                    nodeID: node.member.nodeID, isVoter: node.member.isVoter,
                    isWitness: node.member.isWitness)
                examined.network = status?.network
                examined.electionTimeoutSeconds =
                    status?.settings[NodeSetting.electionTimeout.rawValue]
                    .flatMap { UInt32($0) }.map { Double($0) / 1000 }
                examined.leaderZone = status?.settings[NodeSetting.leaderZone.rawValue]
                    .flatMap { $0.isEmpty ? nil : $0 }
                return examined
            })
    }

    var findings: [Finding] { zones + timeouts + buffers }

    private var zones: [Finding] {
        diagnosis.criticalZones.map { zone, voters in
            Finding.warning(
                "zones",
                "zone \"\(zone)\" holds \(voters.count) of the \(voterCount) voters (nodes \(voters.map { "\($0)" }.joined(separator: ", "))), so the others have no majority if it fails",
                "spread the voters over at least three zones, with fewer than half of them in each; a witness is enough for the third zone"
            )
        }
            + diagnosis.leaderZonesWithoutVoter.map { zone in
                Finding.warning(
                    "zones",
                    "leader_zone is \"\(zone)\", but no voter that stores tables is in that zone",
                    "correct leader_zone or the nodes' zone, or promote a data node of that zone")
            }
    }

    private var timeouts: [Finding] {
        if let (seconds, link) = diagnosis.shortElectionTimeout {
            let recommended: Int = Int((link.roundTripSeconds * 100).rounded()) * 100
            return [
                .warning(
                    "network",
                    "election_timeout_ms is \(Int((seconds * 1000).rounded())), less than \(Int(NetworkDiagnosis.roundTripsPerElectionMin)) times the round trip of \(Self.describe(link)); elections may fail or occur without a failure",
                    "set election_timeout_ms to \(max(recommended, 100)) on all nodes, and restart them one at a time"
                )
            ]
        }
        guard let link = diagnosis.longestLink else { return [] }
        return [.good("network", "the longest round trip is \(Self.describe(link))")]
    }

    private var buffers: [Finding] {
        diagnosis.smallBuffers.map { buffer in
            let megabits: Int = Int((buffer.bytesPerSecondMax * 8 / 1e6).rounded())
            return .warning(
                "node \(buffer.nodeID)",
                "the maximum of net.ipv4.\(buffer.setting), \(byteText(Int(buffer.byteCount))), limits a connection to about \(megabits) Mbit/s at the round trip of \(Self.describe(buffer.link))",
                "if the link is faster, raise the third value of net.ipv4.\(buffer.setting) on that machine with sysctl; \(buffer.recommendedByteCount) is enough for 1 Gbit/s"
            )
        }
    }

    private static func describe(_ link: NetworkDiagnosis.Link) -> String {
        "\(roundTripText(seconds: link.roundTripSeconds)) ms between nodes \(min(link.from, link.to)) and \(max(link.from, link.to))"
    }
}
