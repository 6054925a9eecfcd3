import MarbleEnvironment
import NIOCore
import Testing

@testable import MarbleDB
@testable import MarbleSimulator

/// The model accepts from a logged verdict only what it can't derive from its rows.
@Suite struct TableModelTests {
    /// Applies a batch with the key 1, whose entry has a refusal if there is a reason.
    private func apply(
        _ operation: SimulatedBatch.Operation, to model: inout TableModel, stream: UInt64,
        position: Int = 0, refusedFor reason: ErrorReason? = nil
    ) throws -> TableModel.Effect {
        // The model reads only the envelope.
        var command: ByteBuffer = CommandEncoder.truncateTable(id: 1)
        if let reason {
            let error: DatabaseError = DatabaseError(.failedPrecondition, "refused", reason: reason)
            command = Verdict.refused(error).attached(to: command)
        }
        let batch: SimulatedBatch = SimulatedBatch(
            value: Int64(model.contents.count), operation: operation, keys: [1])
        return try model.apply(
            LinkedBatch(batch: batch, stream: stream, position: position), command: command, in: 0)
    }

    @Test func `a verdict of an unavailable shard refuses its batch and the rest of its stream`()
        throws
    {
        var model: TableModel = TableModel()
        let effects: [TableModel.Effect] = [
            try apply(.insert, to: &model, stream: 1, refusedFor: .shardUnavailable),
            try apply(.upsert, to: &model, stream: 1, position: 1),
            try apply(.insert, to: &model, stream: 2),
            try apply(.delete, to: &model, stream: 3, refusedFor: .shardUnavailable),
        ]
        #expect(effects == [.refused, .refused, .applied, .refused])
        #expect(model.contents.last?.keyed == [1: 3])
    }

    @Test func `a verdict that the rows contradict, or that an upsert has, is ignored`() throws {
        var model: TableModel = TableModel()
        let effects: [TableModel.Effect] = [
            try apply(.insert, to: &model, stream: 1, refusedFor: .duplicateKey),
            try apply(.upsert, to: &model, stream: 2, refusedFor: .shardUnavailable),
        ]
        #expect(effects == [.applied, .applied])
    }
}
