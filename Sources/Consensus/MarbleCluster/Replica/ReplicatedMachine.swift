internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A state machine whose proposals any node takes, and hands to the leader.
protocol ForwardingStateMachine: RaftStateMachine {
    /// Why a proposal can't be applied; nil if it can.
    func refusal(of payload: ByteBuffer) -> RaftError?
    /// Why the state can't be kept up any more, so that this node must end; nil while it can.
    var failure: RaftError? { get }
}

/// Applies the commands of a ``ReplicatedState``.
final class ReplicatedMachine<State: ReplicatedState>: ForwardingStateMachine {
    private struct Content {
        var state: State
        var lastApplied: RaftIndex = 0
        var failure: RaftError?
    }

    private struct Capture: RaftSnapshotCapture {
        static var chunkByteCount: Int { 1 << 20 }
        var state: State

        func write(to sink: (ByteBuffer) throws -> Void) throws {
            var bytes = try ReplicatedBytes.encode(state)
            while bytes.readableBytes > 0 {
                let count = min(bytes.readableBytes, Self.chunkByteCount)
                if let chunk = bytes.readSlice(length: count) { try sink(chunk) }
            }
        }
    }

    private let content: NIOLockedValueBox<Content>

    init(_ state: State) { content = NIOLockedValueBox(Content(state: state)) }

    var state: State { content.withLockedValue { $0.state } }
    var lastApplied: RaftIndex { content.withLockedValue { $0.lastApplied } }
    var failure: RaftError? { content.withLockedValue { $0.failure } }

    func refusal(of payload: ByteBuffer) -> RaftError? {
        switch ReplicatedBytes.decode(State.Command.self, from: payload) {
        case .value: nil
        case .foreign: RaftError(.malformed, "the proposal's payload is not a valid command")
        case .unknown(let error):
            RaftError(
                .malformed,
                "the leader can't decode this command; run the same version on all nodes",
                cause: error)
        }
    }

    /// The outcomes; empty for bytes that are no command, which change nothing.
    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        content.withLockedValue { content in
            entries.map { entry in
                guard content.failure == nil else { return ByteBuffer() }
                switch ReplicatedBytes.decode(State.Command.self, from: entry.payload) {
                case .value(let command):
                    let outcome = content.state.apply(command)
                    content.lastApplied = entry.index
                    return (try? ReplicatedBytes.encode(outcome)) ?? ByteBuffer()
                case .foreign:
                    content.lastApplied = entry.index
                    return ByteBuffer()
                case .unknown(let error):
                    // A leader has taken it: passing over it would give this node another state.
                    content.failure = RaftError(
                        .malformed,
                        """
                        entry \(entry.index) has a command that this program can't decode, possibly \
                        from a later version; run the same version as the other nodes
                        """,
                        cause: error)
                    return ByteBuffer()
                }
            }
        }
    }

    func snapshot() throws -> any RaftSnapshotCapture { Capture(state: state) }

    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        var bytes = ByteBuffer()
        while let chunk = try snapshot.next() { bytes.writeImmutableBuffer(chunk) }
        guard case .value(let state) = ReplicatedBytes.decode(State.self, from: bytes) else {
            throw RaftError(
                .malformed,
                """
                the snapshot of entry \(index) can't be decoded by this program; run the \
                version that wrote it, or a later one
                """
            )
        }
        content.withLockedValue { $0 = Content(state: state, lastApplied: index) }
    }
}
