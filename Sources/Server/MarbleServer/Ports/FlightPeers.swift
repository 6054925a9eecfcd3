internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleMetrics
internal import NIOCore

/// Calls other nodes over Flight, with one client per endpoint.
final class FlightPeers: PeerPort {
    let raft: ServerRaft
    private let directory: FlightClientDirectory

    /// - Parameter peerConfiguration: TLS, and the credentials that this node presents to others.
    init(
        _ peerConfiguration: FlightClientConfiguration, raft: ServerRaft, group: any EventLoopGroup,
        messageByteCountMax: Int, electionTimeout: Duration, metrics: MetricsRegistry,
        logger: Logger
    ) {
        self.raft = raft
        var template = peerConfiguration
        template.messageByteCountMax = messageByteCountMax
        template.setKeepalive(electionTimeout: electionTimeout)
        template.metricsFactory = metrics
        directory = FlightClientDirectory(
            template: template, serversMax: .max, eventLoopGroup: group, logger: logger)
    }

    func client(for endpoint: String) throws(FlightError) -> FlightClient {
        let address: Endpoint
        do {
            address = try Endpoint(endpoint)
        } catch {
            throw FlightError(answering: error)
        }
        do {
            return try directory.take(FlightAddress(host: address.host, port: address.port))
        } catch {
            throw FlightError(.unavailable, "this node is stopping", cause: error)
        }
    }

    func client(of node: RaftNodeID) throws(FlightError) -> FlightClient {
        guard let endpoint = raft.shards?.endpoint(of: node), !endpoint.isEmpty else {
            throw FlightError(.unavailable, "node \(node) is not a member")
        }
        return try client(for: endpoint)
    }

    /// The options of a call that must not be passed on again. Its results may exceed the limit for clients' messages.
    func options(timeout: Duration? = nil) -> FlightCallOptions {
        var options = FlightCallOptions(timeout: timeout, messageByteCountMax: Int(Int32.max))
        options.metadata.add(Forwarding.header, String(raft.nodeID))
        return options
    }

    func call(_ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID, timeout: Duration?)
        async throws(EngineError) -> ByteBuffer
    {
        let action = FlightAction(type: request.rawValue, body: body)
        // Large partitioned writes make these calls, which need no trailers.
        let results: [FlightResult] =
            request == .park || request == .commitPieces
            ? try await perform(action, at: node, options(timeout: timeout))
            : try await forward(action, to: node, timeout: timeout)
        return results.first?.body ?? ByteBuffer()
    }

    func callPromptly(
        _ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID,
        completion: @escaping PeerCompletion
    ) -> PeerCancellation? {
        guard let client = try? client(of: node) else { return nil }
        return PromptCall.start(request, body, with: client, completion: completion)
    }

    func apply(_ change: CatalogChange, at leader: RaftNodeID) async throws(EngineError)
        -> CatalogReceipt
    {
        do {
            return try CatalogReceipt(
                json: await forward(CatalogAction(change).request, to: leader).first?.body)
        } catch {
            let error = EngineError(answering: error)
            guard let change = EarlierLeader.substitute(for: change, refusedWith: error) else {
                throw error
            }
            return try await apply(change, at: leader)
        }
    }

    /// Passes an action on to another node, which may decline it.
    func forward(_ action: FlightAction, to node: RaftNodeID, timeout: Duration? = nil)
        async throws(EngineError) -> [FlightResult]
    {
        var options: FlightCallOptions = options(timeout: timeout)
        options.responseMetadata = FlightResponseMetadata()
        return try await perform(action, at: node, options)
    }

    private func perform(_ action: FlightAction, at node: RaftNodeID, _ options: FlightCallOptions)
        async throws(EngineError) -> [FlightResult]
    {
        var isSent: Bool = false
        do throws(FlightError) {
            let client: FlightClient = try client(of: node)
            isSent = true
            return try await client.doAction(action, options: options)
        } catch {
            var failure: EngineError = error.ofPeer
            if !isSent || options.responseMetadata?.trailers.first(Forwarding.refusedTrailer) != nil
            {
                failure.delivery = .unprocessed
            }
            throw failure
        }
    }

    func close() async {
        await directory.close()
    }
}

extension CatalogReceipt {
    /// Reads the result of an action or a write.
    init(json: ByteBuffer?) throws {
        let result = try JSONValue(parsing: json ?? ByteBuffer(), subject: "the leader's result")
        self.init(
            index: UInt64(clamping: result["index"]?.integerValue ?? 0),
            rowCount: Int(result["rows"]?.integerValue ?? 0))
    }
}
