internal import MarbleDB
import MarbleEnvironment

/// Writes nothing. It validates a stream up to its first batch, so that no table is created or altered for a batch that can't be written.
final class FirstBatchSink: BatchSink, @unchecked Sendable {
    // Sendable because the validator's steps carry it; the state is only touched on the stream's queue.

    private let validator: BatchValidator
    private var hasBatch: Bool = false

    init(_ validator: BatchValidator) { self.validator = validator }

    var load: SinkLoad { SinkLoad(isBlocked: validator.stream.buffer.waitingCount > 0) }

    func advance() -> SinkOutcome? {
        guard !hasBatch else { return .needsTable }
        if validator.canStep {
            validator.step(isLarge: true, encode: { !$0.isEmpty }, accept: { self.hasBatch = $0 })
        }
        guard case .drained? = validator.outcome else { return validator.outcome }
        let stream: WriteStream = validator.stream
        let byteCountMax: Int = 2 * stream.node.messageByteCountMax
        guard stream.buffer.byteCount <= byteCountMax else {
            let message: String =
                "more than \(byteText(byteCountMax)) were received up to the stream's first batch; send fewer dictionaries, or plain columns"
            return .ended(EngineError(.resourceExhausted, message))
        }
        guard stream.hasInputEnded else { return nil }
        // A table is created even if it stays empty.
        return stream.refusal == nil && validator.writer.preparation?.createsTable == true
            ? .needsTable : .drained
    }

    func stop() { validator.stop() }
}
