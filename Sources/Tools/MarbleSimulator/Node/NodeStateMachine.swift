internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// What a node applies its log to: a hash of the whole history, and in some runs the database of production beside it.
final class NodeStateMachine: RaftFileStateMachine {
    private let chain = ChainStateMachine()
    let database: ModelledDatabase?

    /// - Parameter sealedRowCount: nil for a run without a database.
    init(disk: VirtualFileSystem, sealedRowCount: Int?) {
        database = sealedRowCount.map { ModelledDatabase(disk: disk, sealedRowCount: $0) }
    }

    var current: ChainStateMachine.State { chain.current }
    var lastApplied: RaftIndex { chain.lastApplied }

    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        for entry in entries { database?.apply(entry) }
        return chain.apply(entries)
    }

    func snapshot() throws -> any RaftSnapshotCapture {
        Capture(chain: try chain.snapshot(), database: try database?.snapshot())
    }

    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        try chain.restore(from: snapshot, index: index)
        if let database {
            try database.restore(from: snapshot, index: index)
        } else if try snapshot.next() != nil {
            throw RaftError(.malformed, "a snapshot with a database in a run without one")
        }
    }

    private struct Capture: RaftSnapshotCapture {
        var chain: any RaftSnapshotCapture
        var database: (any RaftSnapshotCapture)?

        func write(to sink: (ByteBuffer) throws -> Void) throws {
            try chain.write(to: sink)
            try database?.write(to: sink)
        }
    }

    // MARK: Files

    /// Every state of the simulation is small.
    var snapshotByteCount: Int? { nil }

    func missingFiles(for snapshot: any RaftSnapshotSource) throws -> [RaftStateFile] {
        guard let database else { return [] }
        for _ in 0..<ChainStateMachine.chunkCount { _ = try snapshot.next() }
        return try database.missingFiles(for: snapshot)
    }

    func receivedByteCount(of file: RaftStateFile) throws -> UInt64 {
        try database?.production.receivedByteCount(of: file) ?? 0
    }

    func receive(_ bytes: ByteBuffer, of file: RaftStateFile, at offset: UInt64) throws {
        try database?.production.receive(bytes, of: file, at: offset)
    }

    func finishReceiving(_ file: RaftStateFile) throws {
        try database?.production.finishReceiving(file)
    }

    func readFile(_ name: String, at offset: UInt64, byteCountMax: Int) throws -> ByteBuffer {
        try database?.production.readFile(name, at: offset, byteCountMax: byteCountMax)
            ?? ByteBuffer()
    }

    func whenDamaged(_ fetch: @escaping @Sendable (RaftStateFile) async -> Void) {}

    func snapshotsKept(_ indices: [RaftIndex]) { database?.production.snapshotsKept(indices) }

    func close() { database?.production.close() }

    func maintain() -> Bool { database?.production.maintain() ?? false }

    var failure: (any Error)? { database?.production.failure }
}
