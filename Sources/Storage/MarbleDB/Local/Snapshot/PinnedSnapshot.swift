package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

/// A pinned state as a backup has it: a snapshot that names the tables' files, which are there as long as the pin is.
package struct PinnedSnapshot: Sendable {
    /// The entry that the state is as of.
    package let index: RaftIndex
    /// That entry's term.
    package let term: RaftTerm
    private let capture: DatabaseCapture

    init(_ pin: DatabasePin) {
        (index, term, capture) = (pin.state.index, pin.term, pin.state)
    }

    /// The tables in the order of their IDs.
    package var tables: [(name: String, rowCount: Int)] {
        capture.tables.map { ($0.table.name, $0.rows.resolvedRowCount) }
    }

    /// Whether a journal is still being written, so that its number of rows is unknown.
    package var awaitsJournals: Bool { capture.tables.contains { $0.rows.awaitsDeferredRows } }

    /// Blocks until none is. Throws the `StoreError` that prevents that.
    package func waitForJournals() throws {
        if let files = capture.files, !files.hasThreads { try files.jobs.runAwaited() }
        for table in capture.tables { try table.rows.waitForDeferredRows() }
    }

    /// The shards that were on other nodes.
    package var missingShards: ShardSet { capture.missingShards }

    /// Some shards, for another node's `write`. Throws `shardUnavailable` unless the pin has them here.
    package func sections(of shards: ShardSet) throws(DatabaseError) -> ShardSections {
        try ShardSections(shards, of: capture)
    }

    package enum Content: Sendable {
        case chunk(ByteBuffer)
        /// Stands for the chunks of another node's `sections` of a shard.
        case missing(shard: Int)
    }

    /// Hands over the input of a `FileEncoder`. Blocks, also until rows that are being written to files are there. Throws the
    /// `StoreError` that prevents that, such as a full disk.
    package func write(to sink: (Content) throws -> Void) throws {
        try capture.checkIntact()
        try capture.write {
            try sink(.chunk($0))
        } isSupplied: { shard in
            try sink(.missing(shard: shard))
            return true
        }
    }

    /// Turns chunks into the bytes of the snapshot's file (`docs/formats/snapshot-file.md`), in parts of about 1 MiB.
    package final class FileEncoder: Sendable {
        private let state: Mutex<(encoder: SnapshotFileEncoder, part: ByteBuffer)>

        package init(_ snapshot: PinnedSnapshot) {
            let encoder = SnapshotFileEncoder(.init(index: snapshot.index, term: snapshot.term))
            state = Mutex((encoder, encoder.header))
        }

        /// Returns a part once it is full.
        package func add(_ chunk: ByteBuffer) -> ByteBuffer? {
            state.withLock { state in
                for bytes in state.encoder.encode(chunk) { state.part.writeImmutableBuffer(bytes) }
                guard state.part.readableBytes >= 1 << 20 else { return nil }
                return exchange(&state.part, with: ByteBuffer())
            }
        }

        /// Returns the last part.
        package func finish() -> ByteBuffer {
            state.withLock { state in
                state.part.writeImmutableBuffer(state.encoder.end())
                return state.part
            }
        }
    }
}
