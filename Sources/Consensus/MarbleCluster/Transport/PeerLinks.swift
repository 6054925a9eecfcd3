internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A node's links to all of its peers: it encodes the batches of every group, sends them, and
/// counts the traffic. It lives on the group's event loop.
final class PeerLinks: @unchecked Sendable {
    // Sendable: `peerMetrics` has a lock, and everything else is touched on the loop only.

    private struct EncodedKey: Equatable {
        var group: RaftGroupID
        var first: RaftIndex
        var last: RaftIndex
        var firstTerm: RaftTerm
        var lastTerm: RaftTerm
    }

    private let clusterID: String
    private let eventLoop: any EventLoop
    private let totals: RaftMetrics
    private let clients: PeerClients
    private let router: PeerRouter
    private let electionTimeout: Duration
    private var links: [RaftNodeID: PeerLink] = [:]
    private let peerMetrics = NIOLockedValueBox<[RaftNodeID: RaftPeerMetrics]>([:])
    /// The last entries that were encoded: peers mostly get the same ones.
    private var encoded: (key: EncodedKey, header: ByteBuffer, body: ByteBuffer)?

    init(
        nodeID: RaftNodeID, config: RaftClusterConfig, transport: ArrowFlightTransport,
        eventLoop: any EventLoop
    ) {
        (clusterID, electionTimeout) = (config.clusterID, config.electionTimeout)
        self.eventLoop = eventLoop
        totals = transport.metrics
        clients = PeerClients(transport: transport, eventLoop: eventLoop)
        router = PeerRouter(
            nodeID: nodeID, clusterID: clusterID, transport: transport, clients: clients,
            eventLoop: eventLoop)
    }

    subscript(peer: RaftNodeID) -> PeerLink? { links[peer] }

    var peers: Set<RaftNodeID> { Set(links.keys) }

    /// The measurements of the links that have any.
    var estimates: [RaftNodeID: RaftLinkEstimate] { links.compactMapValues(\.estimate) }

    /// From any thread.
    func metrics(of peer: RaftNodeID) -> RaftPeerMetrics? {
        peerMetrics.withLockedValue { $0[peer] }
    }

    func connect(to peer: RaftNodeID, at endpoint: String, owner: any PeerLinkOwner) {
        peerMetrics.withLockedValue { $0[peer] = $0[peer] ?? totals.peer(endpoint) }
        let link = PeerLink(
            peer: peer, endpoint: endpoint, eventLoop: eventLoop, clusterID: clusterID,
            clients: clients, router: router, owner: owner)
        links.updateValue(link, forKey: peer)?.close()
        router.add(link, electionTimeout: electionTimeout)
        link.start()
    }

    func disconnect(from peer: RaftNodeID) {
        links.removeValue(forKey: peer)?.close()
        router.remove(peer)
    }

    func closeStreams() {
        router.stop()
        for link in links.values { link.close() }
    }

    /// Closes the connections, after `closeStreams()`. From any thread.
    func stop() async { await clients.stop() }

    /// Returns false if there is no connection, or too much is queued on it.
    func send(_ batch: RaftBatch, group: RaftGroupID, to peer: RaftNodeID) -> Bool {
        guard let link = links[peer] else { return false }
        let metrics = metrics(of: peer)
        guard link.hasSpace(on: batch.lane), case let data = encode(batch, group: group),
            let lane = link.send(data, on: batch.lane)
        else {
            metrics?.sendRefused()
            return false
        }
        if group == RaftServer.groupID { metrics?.heartbeats(in: batch.messages, sent: true) }
        metrics?.sent(
            messageCount: batch.messages.count, entryCount: batch.entries.count,
            byteCount: data.byteCount)
        if lane == .bulk { metrics?.sentInBulk(byteCount: data.byteCount) }
        return true
    }

    private func encode(_ batch: RaftBatch, group: RaftGroupID) -> FlightData {
        var data = FlightData(
            appMetadata: RaftEnvelope(group: group, messages: batch.messages).encoded())
        guard let first = batch.entries.first, let last = batch.entries.last else { return data }
        let key = EncodedKey(
            group: group, first: first.index, last: last.index, firstTerm: first.term,
            lastTerm: last.term)
        let isContiguous = UInt64(batch.entries.count) == last.index &- first.index &+ 1
        if isContiguous, let encoded, encoded.key == key {
            (data.dataHeader, data.dataBody) = (encoded.header, encoded.body)
        } else {
            (data.dataHeader, data.dataBody) = RaftEntryBatch.encode(batch.entries, group: group)
            encoded = isContiguous ? (key, data.dataHeader, data.dataBody) : nil
        }
        return data
    }
}
