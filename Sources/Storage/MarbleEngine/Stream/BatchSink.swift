/// Writes the batches of a `WriteStream` for one route and one definition of the table. It takes messages from the stream's buffer,
/// and passes receipts to the stream in order. Its state is confined to the stream's queue.
protocol BatchSink: AnyObject {
    var load: SinkLoad { get }

    /// Writes as much as it can. It returns an outcome only when no batch is in flight.
    func advance() -> SinkOutcome?

    /// Takes no more messages.
    func stop()
}

/// What a stream's backpressure depends on.
struct SinkLoad {
    /// Of the writes in flight.
    var byteCount: Int = 0
    var count: Int = 0
    /// Whether the sink can't take a message now.
    var isBlocked: Bool = false
    /// For a sink that needs a message only until it is sent: the size of those that aren't.
    var unsentByteCount: Int?
}

/// Why a sink has nothing to do.
enum SinkOutcome {
    /// All batches so far are answered.
    case drained
    /// The stream is valid up to its first batch, so its table can be created or altered.
    case needsTable
    /// The table's definition has changed, and the unanswered batches had no effect.
    case outdated
    /// The next batch doesn't fit the definition that the validator has.
    case invalid(EngineError, BatchValidator)
    /// The next batch has failed.
    case failed(EngineError)
    /// The unanswered batches had no effect, and another leader can write them. Otherwise the client receives the error.
    case leaderLost(EngineError, tableID: UInt64?)
    /// The stream's final status.
    case ended(EngineError?)
}
