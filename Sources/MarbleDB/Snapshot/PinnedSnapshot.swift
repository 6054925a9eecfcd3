package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

/// A pinned state as a backup has it: a snapshot that names the tables' files, which are there as long as the pin is.
package struct PinnedSnapshot: Sendable {
    /// The entry that the state is as of.
    package let index: RaftIndex
    /// That entry's term.
    package let term: RaftTerm
    /// The tables in the order of their IDs.
    package let tables: [(name: String, rowCount: Int)]
    private let capture: DatabaseCapture
    private let database: Database

    private static let partByteCount = 1 << 20

    init(_ pin: DatabasePin, index: RaftIndex, of database: Database) {
        self.index = index
        self.database = database
        term = pin.term
        let captured = pin.catalog.sortedByID.compactMap { table in
            pin.captures[table.id].map { rows in
                DatabaseCapture.CapturedTable(
                    table: table, rows: rows, changes: pin.changes[table.id] ?? UnsealedChanges())
            }
        }
        tables = captured.map { ($0.table.name, $0.rows.rowCount) }
        capture = DatabaseCapture(
            index: index, tables: captured, sessions: pin.sessions,
            refusedStreams: pin.refusedStreams, stagedBatch: pin.stagedBatch,
            scanLimit: database.configuration.scanLimit(columnCount: 0), files: database.files,
            keepsFiles: false, patience: .untilFailure, layout: pin.layout,
            journals: pin.catalog.journals, objects: pin.catalog.objects)
    }

    /// The shards that were on other nodes.
    package var missingShards: ShardSet { capture.missingShards }

    /// Some shards, for another node's `write`. Throws `shardUnavailable` unless the pin has them here.
    package func sections(of shards: ShardSet) throws(DatabaseError) -> ShardSections {
        try ShardSections(shards, of: capture.tables, index: index, in: database)
    }

    /// Hands over the bytes of the snapshot's file (`docs/formats/snapshot-file.md`) in parts of about 1 MiB. Blocks, also
    /// until rows that are being written to files are there. Throws the `StoreError` that keeps them from that, such as a
    /// full disk.
    ///
    /// - Parameter foreign: gives the chunks of another node's `sections` of a missing shard. They are read to their end
    ///   before the next call.
    package func write(
        to sink: (ByteBuffer) throws -> Void,
        foreign: @escaping (Int) throws -> any RaftSnapshotSource = {
            throw DatabaseError.lacks(ShardSet(shard: $0))
        }
    ) throws {
        var encoder = SnapshotFileEncoder(SnapshotStore.Name(index: index, term: term))
        var part = encoder.header
        func write(_ chunk: ByteBuffer) throws {
            for bytes in encoder.encode(chunk) { part.writeImmutableBuffer(bytes) }
            guard part.readableBytes >= Self.partByteCount else { return }
            try sink(part)
            part = ByteBuffer()
        }
        try capture.write(to: write, foreign: foreign)
        part.writeImmutableBuffer(encoder.end())
        try sink(part)
    }
}

extension Database {
    /// The state at an index that is pinned, for a backup. Throws `notFound` if it isn't kept here.
    package func pinnedSnapshot(at index: RaftIndex) throws(DatabaseError) -> PinnedSnapshot {
        PinnedSnapshot(try pins.pinned(index), index: index, of: self)
    }
}
