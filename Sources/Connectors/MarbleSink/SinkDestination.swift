package import MarbleConnector

/// A system that stores a table's changes atomically with their log index.
///
/// Its methods and those of its writers throw `ConnectorError` or `SinkSuperseded`. After a transient error, the sink connects again.
package protocol SinkDestination: Sendable {
    /// See `ConnectorStatus.kind`.
    var kind: String { get }
    /// Whether `SinkRows.previous` is required.
    var needsPrevious: Bool { get }

    /// Awaits or aborts the transaction of an earlier writer, and reads the checkpoint.
    func connect(progress: ConnectorProgress) async throws -> any SinkWriter

    /// Removes the checkpoint. The delivered rows remain.
    func remove() async throws
}

/// One connection to a destination. Each stream calls `prepare`, and then `begin`, `write` and `commit` for each transaction.
package protocol SinkWriter: AnyObject {
    /// What the destination had stored when the writer connected.
    var checkpoint: SinkCheckpoint? { get }
    /// Whether the destination keeps the rows that leave the table. It requires `prepare`.
    var appends: Bool { get }
    /// How the operator gets a new copy, as the end of an error.
    var recopyRemedy: String { get }

    /// Nil if the destination doesn't exist yet, or doesn't reveal its identity.
    func destinationID() async throws -> ExternalID?

    /// Checks the columns and the key, outside a transaction. Unless `start` resumes, the next transaction is the snapshot.
    func prepare(_ layout: SinkLayout, from start: SinkStart) async throws -> SinkReadiness

    func begin() async throws

    /// Receives a few MiB in commit order: many commits, in which a key can recur, or a part of one. A transaction has several
    /// writes only for a single commit.
    func write(_ rows: [SinkRows]) async throws

    /// Stores the rows and the checkpoint durably, unless another writer has intervened. It can throw `SinkConflict`.
    func commit(_ checkpoint: SinkCheckpoint) async throws

    /// Whether another writer has intervened, which would explain a failure. Only `close` follows. False if it is unknown.
    func isSuperseded() async -> Bool

    /// Abandons any open transaction. The task may be cancelled.
    func close() async
}

/// What a destination stores with the rows.
package struct SinkCheckpoint: Sendable, Equatable, Codable {
    /// Identifies the hold, and with it the history to which the index refers.
    package let id: String
    package let index: UInt64
    /// The `SinkRequest.recopyID` of the last requested copy. Later checkpoints repeat it.
    package let recopyID: String?

    package init(id: String, index: UInt64, recopyID: String? = nil) {
        (self.id, self.index, self.recopyID) = (id, index, recopyID)
    }
}

/// Whether a destination can continue with a stream's columns.
package enum SinkReadiness: Sendable {
    case ready
    /// The destination requests `SinkStart.recopy` instead of resuming.
    case needsSnapshot
}

/// A constraint of the destination has rejected a commit, and the writer has rolled its transaction back.
package struct SinkConflict: Error {
    let cause: ConnectorError
    /// Whether the rows of another table are missing, rather than the transaction having too many commits.
    let awaitsOtherWriter: Bool

    package init(_ cause: ConnectorError, awaitsOtherWriter: Bool) {
        (self.cause, self.awaitsOtherWriter) = (cause, awaitsOtherWriter)
    }
}

/// Another copy of the command has written to the destination. This one stands by until that copy stops reporting.
package struct SinkSuperseded: Error {
    package init() {}
}
