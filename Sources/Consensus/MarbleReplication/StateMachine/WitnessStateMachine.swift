package import MarbleRaft
package import NIOCore
internal import Synchronization

/// What a witness applies its log to: it remembers how far it is, and nothing else. So its snapshots are of no size, and are all
/// that its log needs to stay small.
package final class WitnessStateMachine: RaftPromptStateMachine {
    private let applied = Atomic<RaftIndex>(0)

    package init() {}

    package var lastApplied: RaftIndex { applied.load(ordering: .acquiring) }

    package func isPrompt(_ entries: [RaftEntry]) -> Bool { true }

    package func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        if let last = entries.last { applied.store(last.index, ordering: .releasing) }
        return entries.map { _ in ByteBuffer() }
    }

    package func snapshot() -> any RaftSnapshotCapture { EmptySnapshot() }

    package func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) {
        applied.store(index, ordering: .releasing)
    }
}

/// A snapshot's file without chunks: it says at which entry it was made, and who the members were.
package struct EmptySnapshot: RaftSnapshotCapture {
    package init() {}

    package func write(to sink: (ByteBuffer) throws -> Void) {}
}
