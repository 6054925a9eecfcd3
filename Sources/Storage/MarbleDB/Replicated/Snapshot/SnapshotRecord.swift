import MarbleReplication
import MarbleStore
import NIOCore

/// One record of a snapshot, read from its beginning to its end.
struct SnapshotRecord {
    let kind: SnapshotFormat.Record
    private var bytes: ByteBuffer

    init(kind: SnapshotFormat.Record, bytes: ByteBuffer) {
        self.kind = kind
        self.bytes = bytes
    }

    static func damaged(_ what: String) -> DatabaseError {
        DatabaseError(.dataLoss, "the snapshot is damaged: \(what); fetch it again")
    }

    /// How many bytes are left.
    var byteCount: Int {
        bytes.readableBytes
    }

    mutating func integer<Number: FixedWidthInteger>(
        _ type: Number.Type
    ) throws(DatabaseError) -> Number {
        guard let number = bytes.readInteger(endianness: .little, as: type) else {
            throw Self.damaged("a record ends too early")
        }
        return number
    }

    mutating func slice(_ byteCount: Int) throws(DatabaseError) -> ByteBuffer {
        guard let slice = bytes.readSlice(length: byteCount) else {
            throw Self.damaged("a record ends too early")
        }
        return slice
    }

    mutating func text() throws(DatabaseError) -> String {
        let slice = try slice(Int(try integer(UInt16.self)))
        guard let text = String(validating: slice.readableBytesView, as: UTF8.self) else {
            throw Self.damaged("a string in it is not UTF-8")
        }
        return text
    }

    mutating func rest() -> ByteBuffer {
        let rest = bytes
        bytes.moveReaderIndex(to: bytes.writerIndex)
        return rest
    }

    /// What follows a session's name.
    mutating func session() throws(DatabaseError) -> SessionTable.Session {
        var session = SessionTable.Session()
        session.usedIndex = try integer(UInt64.self)
        session.forgottenBelow = try integer(UInt64.self)
        let count = try integer(UInt32.self)
        for _ in 0..<count {
            let sequence = try integer(UInt64.self)
            if let last = session.outcomes.last, last.sequence >= sequence {
                throw Self.damaged("a session's sequences don't ascend")
            }
            let outcome: AppliedOutcome
            do throws(DatabaseError) {
                outcome = try AppliedOutcome(reading: &bytes)
            } catch {
                throw Self.damaged("a session has an invalid outcome")
            }
            session.outcomes.append(.init(sequence: sequence, outcome: outcome))
        }
        return session
    }

    /// What precedes the rows of a shard.
    mutating func section() throws(DatabaseError) -> ShardSections.Head {
        let head = ShardSections.Head(
            shard: Int(try integer(UInt32.self)), shardCount: Int(try integer(UInt32.self)),
            writeID: try integer(UInt64.self), stepCount: try integer(UInt64.self),
            rowCount: try integer(UInt64.self), table: try text())
        try finish()
        guard head.shard < head.shardCount else {
            throw Self.damaged("a shard's number is invalid")
        }
        return head
    }

    /// What a snapshot says of a table since it was last sealed.
    mutating func changes() throws(DatabaseError) -> UnsealedChanges {
        UnsealedChanges(
            sealCount: try count(), rowCount: try count(), byteCount: try count(),
            lastRunID: try integer(UInt64.self))
    }

    /// A run of a table, with the names of its files.
    mutating func run() throws(DatabaseError) -> Run {
        var run = Run(id: try integer(UInt64.self), rowCount: try count(), sealCount: try count())
        let partCount = try integer(UInt32.self)
        for _ in 0..<partCount { run.parts.append(try part(of: run.id)) }
        return run
    }

    private mutating func part(of runID: UInt64) throws(DatabaseError) -> RunPart {
        var part = RunPart(runID: try integer(UInt64.self))
        let fileCount = try integer(UInt32.self)
        let batchCount = try integer(UInt32.self)
        for _ in 0..<fileCount {
            part.files.append(
                RaftStateFile(name: try text(), byteCount: try integer(UInt64.self)))
        }
        part.liveness = try liveness(batchCount)
        if part.runID != runID { part.mergedLiveness = try liveness(batchCount) }
        return part
    }

    private mutating func liveness(_ batchCount: UInt32) throws(DatabaseError) -> [[UInt8]] {
        var liveness: [[UInt8]] = []
        for _ in 0..<batchCount {
            liveness.append(Array(buffer: try slice(Int(try integer(UInt32.self)))))
        }
        return liveness
    }

    struct Run {
        var id: UInt64
        var rowCount: Int
        var sealCount: Int
        var parts: [RunPart] = []
    }

    /// `StoredRun.Part` with files that aren't open.
    struct RunPart {
        var runID: UInt64
        var files: [RaftStateFile] = []
        var liveness: [[UInt8]] = []
        var mergedLiveness: [[UInt8]]?
    }

    mutating func count() throws(DatabaseError) -> Int {
        guard let count = Int(exactly: try integer(UInt64.self)) else {
            throw Self.damaged("a count in it is too large")
        }
        return count
    }

    /// Throws if bytes are left.
    func finish() throws(DatabaseError) {
        guard bytes.readableBytes == 0 else { throw Self.damaged("a record is too long") }
    }
}
