import MarbleJSON
import NIOCore
import Testing

@testable import MarbleServer

@Suite struct NetworkDiagnosisTests {
    /// One voter for each zone, with equal links between all of them.
    private func nodes(
        _ zones: [String?], roundTripSeconds: Double? = nil, bytesPerSecond: Double? = nil
    ) -> [NetworkDiagnosis.Node] {
        let members = Array(zip(Int64(1)..., zones))
        return members.map { id, zone in
            var node = NetworkDiagnosis.Node(nodeID: id, isVoter: true, isWitness: false)
            node.electionTimeoutSeconds = 1.5
            node.network = NetworkStatus(
                zone: zone,
                peers: members.filter { $0.0 != id }.map {
                    NetworkStatus.Peer(
                        nodeID: $0, zone: $1, roundTripSeconds: roundTripSeconds,
                        bytesPerSecond: bytesPerSecond)
                }, receiveBufferByteCountMax: 32 << 20, sendBufferByteCountMax: 4 << 20)
            return node
        }
    }

    private func critical(_ nodes: [NetworkDiagnosis.Node]) -> [String] {
        NetworkDiagnosis(nodes).criticalZones.map(\.zone)
    }

    @Test func `a zone is critical if the other voters are no majority`() {
        #expect(critical(nodes(["a", "a", "b"])) == ["a"])
        #expect(critical(nodes(["a", "a", "b", "b"])) == ["a", "b"])
        #expect(critical(nodes(["a", "a", "b", "b", "c"])) == [])
        var withLearner = nodes(["a", "a", "a", "b"])
        withLearner[3].isVoter = false
        #expect(critical(withLearner) == ["a"])
    }

    @Test func `a cluster with one zone or none has no critical zone`() {
        #expect(critical(nodes(["a", "a", "a"])) == [])
        #expect(critical(nodes([nil, nil, nil])) == [])
    }

    @Test func `the zone of a node that is down is known from its peers`() {
        var nodes = nodes(["a", "a", "b"])
        nodes[0].network = nil
        #expect(critical(nodes) == ["a"])
    }

    @Test func `a leader zone needs a voter that stores tables`() {
        var nodes = nodes(["a", "b", "c"])
        nodes[2].isWitness = true
        for (position, zone) in ["a", "c", "d"].enumerated() { nodes[position].leaderZone = zone }
        #expect(NetworkDiagnosis(nodes).leaderZonesWithoutVoter == ["c", "d"])
        nodes.append(NetworkDiagnosis.Node(nodeID: 4, isVoter: true, isWitness: false))
        #expect(NetworkDiagnosis(nodes).leaderZonesWithoutVoter == [])
    }

    @Test func `the default election timeout suits 300 ms, but not 400 ms`() {
        let zones: [String?] = ["a", "b", "c"]
        #expect(NetworkDiagnosis(nodes(zones, roundTripSeconds: 0.31)).shortElectionTimeout == nil)
        let found = NetworkDiagnosis(nodes(zones, roundTripSeconds: 0.4)).shortElectionTimeout
        #expect(found?.seconds == 1.5 && found?.link.roundTripSeconds == 0.4)
    }

    @Test func `a buffer is small if it limits the link, or may do so`() {
        func small(_ roundTripSeconds: Double, _ bytesPerSecond: Double?) -> [String] {
            NetworkDiagnosis(
                nodes(
                    ["a", "b"], roundTripSeconds: roundTripSeconds, bytesPerSecond: bytesPerSecond)
            ).smallBuffers.map { "\($0.nodeID) \($0.setting) \($0.recommendedByteCount >> 20)" }
        }
        #expect(small(0.08, nil) == ["1 tcp_wmem 32", "2 tcp_wmem 32"])
        #expect(small(0.08, 34e6) == ["1 tcp_wmem 32", "2 tcp_wmem 32"])
        #expect(small(0.08, 12.5e6) == [])
        #expect(small(0.001, nil) == [])
    }

    @Test func `nodes that report nothing cause no findings`() {
        let diagnosis = NetworkDiagnosis(
            (1...3).map { NetworkDiagnosis.Node(nodeID: $0, isVoter: true, isWitness: false) })
        #expect(diagnosis.criticalZones.isEmpty && diagnosis.smallBuffers.isEmpty)
        #expect(diagnosis.shortElectionTimeout == nil && diagnosis.longestLink == nil)
    }

    @Test func `a status survives JSON, and values out of range are dropped`() throws {
        let status = try #require(
            nodes(["a", nil], roundTripSeconds: 0.25, bytesPerSecond: 1e6)[0].network)
        let text = JSONWriter.object { writer in
            writer.key("network")
            status.write(to: &writer)
        }
        #expect(
            try JSONValue(parsing: text, subject: "")["network"].map(NetworkStatus.init) == status)
        let odd = #"{"tcp_rmem_max": -1, "peers": [{"node_id": 2, "round_trip_ms": 1e300}, 7]}"#
        #expect(
            NetworkStatus(try JSONValue(parsing: ByteBuffer(string: odd), subject: ""))
                == NetworkStatus(peers: [NetworkStatus.Peer(nodeID: 2)]))
    }
}
