internal import MarbleDB
internal import MarbleRaft

/// Validates the waiting messages of a stream in steps, against one definition of its table. A step runs on the stream's queue, on a
/// thread pool, or through DuckDB if defaults or checks need that. Messages that arrive during a step share the next one.
final class BatchValidator: @unchecked Sendable {
    // Sendable because its steps carry it; the state is only touched on the stream's queue.

    let stream: WriteStream
    let writer: TableWriter
    let preparedAt: RaftIndex
    /// Names the stream to the state machine, which refuses what follows a refused batch of the same stream.
    let streamID: UInt64
    let needsDuckDB: Bool
    /// The error of the message after the last valid one.
    var failure: EngineError?

    private let evaluator: StreamEvaluator
    /// A step is wasted if the table is altered meanwhile, and DuckDB's can take seconds. So that a series of changes can't starve
    /// a stream, it continues with short steps, which then double.
    private var stepCountMax: Int
    private var isBusy: Bool = false
    private var isStopped: Bool = false
    private var task: Task<Void, Never>?

    private static let promptByteCountMax: Int = 64 << 10

    init(_ stream: WriteStream, writer: TableWriter, preparedAt: RaftIndex) {
        (self.stream, self.writer, self.preparedAt) = (stream, writer, preparedAt)
        (streamID, needsDuckDB) = (stream.node.runtime.random(), writer.needsDuckDB)
        stepCountMax = needsDuckDB && stream.request.tableID != nil ? 1 : .max
        evaluator = StreamEvaluator(
            writer, evaluator: stream.node.expressions.inTimeZone(stream.request.timeZone),
            sequences: stream.pipeline.sequences)
        writer.horizon.follow { [node = stream.node] in node.appliedIndex }
    }

    var stepByteCountMax: Int { needsDuckDB ? 4 << 20 : 1 << 20 }

    /// Whether this node has applied a later definition.
    var isOutdated: Bool {
        writer.preparation?.createsTable == true
            ? stream.node.database.catalog.hasTable(named: writer.tableName)
            : stream.node.database.catalog.isRedefined(table: writer.tableName, after: preparedAt)
    }

    var canStep: Bool { !isBusy && !isStopped && failure == nil && stream.buffer.waitingCount > 0 }

    /// The outcome of a sink that has answered all valid batches; nil if more are to come.
    var outcome: SinkOutcome? {
        if let failure { return .invalid(failure, self) }
        return stream.buffer.waitingCount == 0 ? .drained : nil
    }

    func stop() {
        isStopped = true
        task?.cancel()
    }

    /// - Parameters:
    ///   - isLarge: validates only one message, and never on the queue.
    ///   - encode: receives the valid batches, on the thread of the step.
    ///   - accept: called on the queue; within this call if the step is quick.
    func step<Encoded: Sendable>(
        isLarge: Bool = false, encode: @escaping @Sendable ([TableWriter.Checked]) -> Encoded,
        accept: @escaping @Sendable (Encoded) -> Void
    ) {
        precondition(canStep, "steps don't overlap, and none follows a failure")
        let buffer: StreamBuffer = stream.buffer
        var (messages, byteCount): ([StreamMessage], Int) = ([], 0)
        let countMax: Int = isLarge ? 1 : min(stepCountMax, buffer.waitingCount)
        repeat {
            let next: StreamMessage = buffer[waiting: messages.count]
            messages.append(next)
            byteCount += next.byteCount
        } while byteCount < stepByteCountMax && messages.count < countMax
        if !needsDuckDB, !isLarge, byteCount <= Self.promptByteCountMax {
            let output: StreamEvaluator.Output = evaluator.validate(messages, mayBlock: false)
            if output.messageCount > 0 || output.failure != nil {
                finishStep(output)
                return accept(encode(output.batches))
            }
        }
        isBusy = true
        @Sendable func complete(_ output: StreamEvaluator.Output) {
            let encoded: Encoded = encode(output.batches)
            stream.enqueue { [self] in
                guard !isStopped else { return }
                finishStep(output)
                accept(encoded)
            }
        }
        let runtime: any EngineRuntime = stream.node.runtime
        if needsDuckDB {
            task = runtime.spawn { [evaluator, messages] in
                complete(await evaluator.evaluate(messages))
            }
        } else {
            runtime.offload { [evaluator, messages] in complete(evaluator.validate(messages)) }
        }
    }

    private func finishStep(_ output: StreamEvaluator.Output) {
        (isBusy, failure) = (false, output.failure.map { EngineError(answering: $0) })
        stepCountMax = max(stepCountMax, 2 * output.messageCount)
        for _ in 0..<output.messageCount { stream.buffer.take(stream.buffer[waiting: 0]) }
    }
}
