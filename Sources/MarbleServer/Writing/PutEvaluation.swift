internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// What writes the batches of a `do_put` stream on this node.
protocol BatchSink: AnyObject {
    /// Whether it has paused reading from the client.
    var isPaused: Bool { get }

    func received(_ messages: inout [FlightData])

    /// - Parameter refusal: the error of the batch after the last one that it has received. The stream ends with it once those
    ///   are answered.
    func inputEnded(refusal: FlightError?)
}

/// Passes the batches of a `do_put` stream through DuckDB, in order, before they are written. Only a stream whose defaults or
/// checks need that has one. Batches that arrive during a round trip share the next one.
final class PutEvaluation: @unchecked Sendable {
    // Sendable because its task carries it; the state is only touched on the stream's event loop.

    private let stream: FlightStream
    private let evaluator: StreamEvaluator
    /// Nil once it gets nothing more.
    private var sink: (any BatchSink)?
    private var waiting = CircularBuffer<FlightData>()
    private var waitingByteCount: Int = 0
    private var task: Task<Void, Never>?
    private var hasInputEnded = false
    /// Why the input has ended, unless the client has ended it.
    private var interruption: FlightError?

    /// The size of one round trip. Reading pauses while twice as much waits.
    private static let stepByteCountMax: Int = 4 << 20

    init(stream: FlightStream, evaluator: StreamEvaluator, sink: any BatchSink) {
        self.stream = stream
        self.evaluator = evaluator
        self.sink = sink
    }

    func received(_ messages: [FlightData]) {
        guard sink != nil, !hasInputEnded else { return stream.pauseReading() }
        waiting.append(contentsOf: messages)
        waitingByteCount += messages.reduce(0) { $0 + Self.byteCount(of: $1) }
        proceed()
    }

    /// Takes no more batches. With a refusal, the stream fails once those that were taken are answered.
    func inputEnded(refusal: FlightError?) {
        guard !hasInputEnded else { return }
        (hasInputEnded, interruption) = (true, refusal)
        proceed()
    }

    func cancel() {
        sink = nil
        waiting.removeAll()
        task?.cancel()
    }

    private static func byteCount(of message: FlightData) -> Int {
        message.byteCount + MemoryLayout<FlightData>.size
    }

    private func proceed() {
        if task == nil, sink != nil {
            guard !waiting.isEmpty || !hasInputEnded else { return end(refusal: interruption) }
            if !waiting.isEmpty { startStep() }
        }
        guard let sink else { return }
        if waitingByteCount >= 2 * Self.stepByteCountMax {
            stream.pauseReading()
        } else if !sink.isPaused {
            stream.resumeReading()
        }
    }

    private func startStep() {
        var messages: [StreamEvaluator.Message] = []
        var byteCount: Int = 0
        for message in waiting {
            guard byteCount < Self.stepByteCountMax else { break }
            messages.append(StreamEvaluator.Message(message))
            byteCount += Self.byteCount(of: message)
        }
        let keptByteCount: Int = byteCount > LargePut.byteCountMin ? byteCount : 0
        guard keptByteCount == 0 || stream.keepMemory(keptByteCount) else {
            return end(refusal: LargePut.noMemory)
        }
        task = Task { [self, messages] in
            let output: StreamEvaluator.Output = await evaluator.evaluate(messages)
            stream.eventLoop.execute {
                if keptByteCount > 0 { self.stream.giveMemoryBack(keptByteCount) }
                self.finishStep(output)
            }
        }
    }

    private func finishStep(_ output: StreamEvaluator.Output) {
        task = nil
        guard let sink else { return }
        for _ in 0..<output.messageCount {
            waitingByteCount -= Self.byteCount(of: waiting.removeFirst())
        }
        var messages: [FlightData] = output.batches.map { batch in
            var data = FlightData(dataHeader: batch.header, dataBody: batch.body)
            data.appMetadata = batch.appMetadata
            return data
        }
        if !messages.isEmpty { sink.received(&messages) }
        guard let failure = output.failure else { return proceed() }
        end(refusal: FlightError(answering: failure))
    }

    private func end(refusal: FlightError?) {
        let sink: (any BatchSink)? = self.sink
        cancel()
        sink?.inputEnded(refusal: refusal)
    }
}

extension StreamEvaluator.Message {
    init(_ data: FlightData) {
        self.init(header: data.dataHeader, body: data.dataBody, appMetadata: data.appMetadata)
    }
}
