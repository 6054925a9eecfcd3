internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// Validates the messages of a stream, and divides its batches among the shards, in order. Small messages are handled on the
/// stream's event loop, and others on a thread pool.
final class StreamSplitter: @unchecked Sendable {
    // Sendable because the thread pool carries it; the state is only touched on the loop.

    /// The writes of some messages, up to the first invalid one.
    struct Output: Sendable {
        var groups: [StreamDivider.Group] = []
        /// Whether the last batch could be grouped with later ones.
        var isGrouping = false
        var failure: FlightError?
    }

    private let writer: TableWriter
    private let eventLoop: any EventLoop
    private let seed: UInt64
    /// Names the stream to the state machine, which refuses what follows a refused batch of the same stream.
    private let streamID = UInt64.random(in: .min ... .max)
    private var waiting = CircularBuffer<FlightData>()
    private var isBusy = false

    /// The size of the messages that are waiting or being split.
    private(set) var byteCount = 0

    private static let promptByteCountMax = 64 << 10
    private static let stepByteCountMax = 1 << 20

    /// - Parameter seed: selects the shard of a table without a key.
    init(writer: TableWriter, seed: UInt64, eventLoop: any EventLoop) {
        self.writer = writer
        self.seed = seed
        self.eventLoop = eventLoop
    }

    var isIdle: Bool { waiting.isEmpty && !isBusy }

    /// Whether enough has arrived that waiting for more gains nothing.
    var hasFullStep: Bool { byteCount >= Self.stepByteCountMax }

    func append(_ messages: [FlightData]) {
        for message in messages {
            waiting.append(message)
            byteCount += message.byteCount
        }
    }

    /// Splits the next messages. Returns the result if that is quick; otherwise `completion` gets it later, on the loop.
    func splitNext(completion: @escaping @Sendable (Output) -> Void) -> Output? {
        guard !isBusy, !waiting.isEmpty else { return nil }
        var messages: [FlightData] = []
        var stepByteCount = 0
        while stepByteCount < Self.stepByteCountMax, let message = waiting.popFirst() {
            messages.append(message)
            stepByteCount += message.byteCount
        }
        guard stepByteCount > Self.promptByteCountMax else {
            byteCount -= stepByteCount
            return split(messages)
        }
        isBusy = true
        NIOThreadPool.singleton.runIfActive(eventLoop: eventLoop) { [messages] in
            self.split(messages)
        }
        .recover { Output(failure: FlightError(answering: $0)) }
        .whenSuccess { [stepByteCount] output in
            self.isBusy = false
            self.byteCount -= stepByteCount
            completion(output)
        }
        return nil
    }

    private func split(_ messages: [FlightData]) -> Output {
        var divider = StreamDivider(writer, streamID: streamID, seed: seed)
        var failure: DatabaseError?
        do throws(DatabaseError) {
            for message in messages {
                try divider.add(
                    dataHeader: message.dataHeader, dataBody: message.dataBody,
                    appMetadata: message.appMetadata)
            }
        } catch {
            failure = error
        }
        do throws(DatabaseError) { try divider.finish() } catch { failure = error }
        return Output(
            groups: divider.groups, isGrouping: divider.isGrouping,
            failure: failure.map { FlightError($0) })
    }
}
