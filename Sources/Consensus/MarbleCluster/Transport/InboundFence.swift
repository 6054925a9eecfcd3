internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// Ends the streams of a peer's earlier process before a stream of its current process is answered.
///
/// A node that has lost its disk retracts its acknowledgments, so none of them may arrive afterward.
/// One process can have several streams, so processes are told apart by incarnation and start.
final class InboundFence: Sendable {
    private struct Sender: Equatable {
        var nodeID: RaftNodeID
        var incarnation: UInt64
        var start: RaftStart
    }

    private typealias Admission = (stream: RaftInboundStream, sender: Sender)

    private let admissions = NIOLockedValueBox<[ObjectIdentifier: Admission]>([:])

    /// Records a stream whose greeting was accepted. Returns once the streams that it supersedes deliver nothing more.
    ///
    /// A delayed greeting of an earlier process ends the current streams instead. That process never
    /// gets the answer, and the current one reconnects.
    func admit(_ stream: RaftInboundStream, from hello: RaftHello) async {
        let sender = Sender(
            nodeID: hello.nodeID, incarnation: hello.incarnation, start: hello.start)
        let superseded = admissions.withLockedValue { admissions in
            admissions[ObjectIdentifier(stream)] = (stream, sender)
            return admissions.values.filter {
                $0.sender.nodeID == sender.nodeID && $0.sender != sender
            }
        }
        for admission in superseded { await admission.stream.supersede() }
    }

    func remove(_ stream: RaftInboundStream) {
        admissions.withLockedValue { _ = $0.removeValue(forKey: ObjectIdentifier(stream)) }
    }
}

/// A receiver whose streams are fenced.
protocol FencedReceiver: RaftTransportReceiver {
    var fence: InboundFence { get }
}
