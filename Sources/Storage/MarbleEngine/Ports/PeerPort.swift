package import MarbleDB
package import MarbleRaft
package import NIOCore

/// The calls between engines. The raw values are the names of Flight actions; `docs/formats` specifies their bodies.
package enum PeerRequest: String, Sendable, CaseIterable {
    case commit = "marble.commit"
    case reserve = "marble.reserve"
    case release = "marble.release"
    case park = "marble.park"
    case commitPieces = "marble.commit_pieces"
    case holdPieces = "marble.hold_pieces"
    case check = "marble.check"
    case openCut = "marble.open_cut"
    case fixCut = "marble.fix_cut"
    case renewCut = "marble.renew_cut"
    case closeCut = "marble.close_cut"
    case holdChanges = "marble.hold_changes"
    case report = "marble.report"
    case captureShard = "marble.capture_shard"
    case readShard = "marble.read_shard"
    case releaseShard = "marble.release_shard"
    case readLog = "marble.read_log"
    case readMembers = "marble.read_members"
    case upkeep = "marble.upkeep"
    case clock = "marble.clock"
    case verifyLog = "marble.verify_log"
}

package typealias PeerCompletion = @Sendable (Result<ByteBuffer, EngineError>) -> Void
package typealias PeerCancellation = @Sendable () -> Void

/// Calls other nodes.
package protocol PeerPort: Sendable {
    /// Returns the result of the other node's `Engine.answer`. The call ends if its task is cancelled or its connection breaks;
    /// the error's `delivery` then specifies whether it may have had an effect.
    func call(_ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID, timeout: Duration?)
        async throws(EngineError) -> ByteBuffer

    /// Like `call`, but without tasks, for a small request that `Engine.answerPromptly` accepts. `completion` is called on any
    /// thread, but never within this call.
    ///
    /// - Returns: nil if the port can't begin such a call. The caller then uses `call`.
    func callPromptly(
        _ request: PeerRequest, _ body: ByteBuffer, at node: RaftNodeID,
        completion: @escaping PeerCompletion
    ) -> PeerCancellation?

    /// Passes a client's stream on to the other node's `WriteStreams.open`. It is called on the client's queue.
    func openStream(
        _ request: StreamRequest, at node: RaftNodeID, for client: any StreamClient,
        delegate: any PeerStreamDelegate
    ) throws(EngineError) -> any PeerStream

    /// Forwards a change to the leader's `CatalogService`. It fails like `call`.
    func apply(_ change: CatalogChange, at leader: RaftNodeID) async throws(EngineError)
        -> CatalogReceipt

    /// Starts a streamed read, which the other node's `Engine.answer` serves. Returns once the first message or the end has arrived.
    func read(_ kind: PeerRead, _ request: ByteBuffer, at node: RaftNodeID)
        async throws(EngineError) -> any MessageSource
}

extension EngineError {
    package static let notPrompt: EngineError = EngineError(
        .invalidArgument, "only the actions that write to shards accept the header marble-prompt")
}
