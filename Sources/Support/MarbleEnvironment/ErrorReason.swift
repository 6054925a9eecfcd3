/// Why a call failed, as a stable `snake_case` word. Programs branch on the reason; the message is for people and may change.
///
/// An error without a specific reason has the name of its status in lowercase, such as `invalid_argument`. A later release may
/// give such an error a specific reason, so handle unknown reasons by their status code.
public struct ErrorReason: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    /// The word, as it is sent in the trailer `marble-reason`.
    public let rawValue: String

    /// Creates a reason; `nil` unless the word consists of 1 to 64 lowercase ASCII letters, digits and underscores.
    public init?(rawValue: String) {
        let isWord = rawValue.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"): true
            default: byte == UInt8(ascii: "_")
            }
        }
        guard isWord, (1...64).contains(rawValue.utf8.count) else { return nil }
        self.rawValue = rawValue
    }

    private init(_ word: String) { rawValue = word }

    /// The reason of an error that has only a gRPC status code.
    package init(statusCode: Int) {
        let names = [
            "ok", "cancelled", "unknown", "invalid_argument", "deadline_exceeded", "not_found",
            "already_exists", "permission_denied", "resource_exhausted", "failed_precondition",
            "aborted", "out_of_range", "unimplemented", "internal", "unavailable", "data_loss",
            "unauthenticated",
        ]
        self.init(names.indices.contains(statusCode) ? names[statusCode] : "unknown")
    }

    /// The word.
    public var description: String { rawValue }
}

// Each reason needs a row in `catalog` below. A released word never changes.
extension ErrorReason {
    /// A concurrent write changed data that the write or transaction depends on.
    public static let conflict = ErrorReason("conflict")
    /// The table doesn't exist.
    public static let tableNotFound = ErrorReason("table_not_found")
    /// A table with the name exists.
    public static let tableExists = ErrorReason("table_exists")
    /// The table was dropped or altered while the write was in progress.
    public static let tableAltered = ErrorReason("table_altered")
    /// A file of the table is damaged or missing, and no intact copy was found.
    public static let tableDamaged: ErrorReason = ErrorReason("table_damaged")
    /// The columns of the written rows don't match the table's.
    public static let schemaMismatch = ErrorReason("schema_mismatch")
    /// An inserted key, or a written `UNIQUE` value, exists in the table or occurs twice in the batch.
    public static let duplicateKey = ErrorReason("duplicate_key")
    /// A written row violates a `CHECK` constraint.
    public static let checkViolation = ErrorReason("check_violation")
    /// A written row has a null in a `NOT NULL` column or in the primary key.
    public static let notNullViolation: ErrorReason = ErrorReason("not_null_violation")
    /// A value is malformed, or out of range for its type.
    public static let invalidValue: ErrorReason = ErrorReason("invalid_value")
    /// A sequence or an identity column has reached its limit.
    public static let sequenceExhausted: ErrorReason = ErrorReason("sequence_exhausted")
    /// The schema, view, index, constraint, sequence or type doesn't exist.
    public static let objectNotFound = ErrorReason("object_not_found")
    /// A schema, view, index, constraint, sequence or type with the name exists.
    public static let objectExists = ErrorReason("object_exists")
    /// Other objects depend on the one that is to be dropped or changed.
    public static let objectInUse = ErrorReason("object_in_use")
    /// A named position doesn't have the value that a write expects.
    public static let positionMismatch: ErrorReason = ErrorReason("position_mismatch")
    /// The operation requires a primary key, and the table has none.
    public static let noPrimaryKey = ErrorReason("no_primary_key")
    /// The session no longer remembers the outcome of this sequence number.
    public static let sequenceTooOld = ErrorReason("sequence_too_old")
    /// While a batch was in flight, its sequence number was used for another table, or its session was evicted.
    public static let sessionRace: ErrorReason = ErrorReason("session_race")
    /// The change feed can't continue from the requested index.
    public static let changesUnavailable = ErrorReason("changes_unavailable")
    /// The pinned snapshot has expired, or this node doesn't have it.
    public static let pinNotFound = ErrorReason("pin_not_found")
    /// No leader is known, or leadership changed. The refused request had no effect.
    public static let noLeader = ErrorReason("no_leader")
    /// A shard that the request needs has no quorum, or no reachable copy. The request had no effect.
    public static let shardUnavailable = ErrorReason("shard_unavailable")
    /// The write may or may not have taken effect.
    public static let outcomeUnknown = ErrorReason("outcome_unknown")
    /// Too many writes are waiting.
    public static let overloaded = ErrorReason("overloaded")
    /// A node's disk is full.
    public static let diskFull = ErrorReason("disk_full")
    /// The feature requires all nodes to run this release.
    public static let upgradeRequired = ErrorReason("upgrade_required")
    /// The SQL statement can't be parsed.
    public static let syntaxError = ErrorReason("syntax_error")
    /// The transaction has ended, or was begun on another node.
    public static let transactionNotFound = ErrorReason("transaction_not_found")
    /// The statement writes, and its transaction is `READ ONLY`.
    public static let readOnlyTransaction = ErrorReason("read_only_transaction")
    /// The node doesn't have the prepared statement.
    public static let preparedStatementNotFound = ErrorReason("prepared_statement_not_found")
    /// The statement ran for longer than the statement timeout.
    public static let statementTimeout = ErrorReason("statement_timeout")
    /// The statement was cancelled with the action `cancel_statement`.
    public static let statementCancelled = ErrorReason("statement_cancelled")
    /// The request needs more memory or spill space than the node or SQL may use.
    public static let outOfMemory = ErrorReason("out_of_memory")
    /// The SQL engine failed with an internal error, and is restarted.
    public static let sqlEngineFailed = ErrorReason("sql_engine_failed")
    /// The calling node was removed from the cluster.
    public static let memberRemoved = ErrorReason("member_removed")
    /// The calling node belongs to another cluster with the same cluster ID.
    public static let secondCluster = ErrorReason("second_cluster")

    /// The specific reasons with their status and remedy, for the manual's page on errors.
    package static let catalog: [(reason: ErrorReason, status: String, remedy: String)] = [
        (
            .conflict, "ABORTED",
            "A concurrent write changed data that this write depends on. Read again and retry, or retry the transaction."
        ),
        (.tableNotFound, "NOT_FOUND", "The table doesn't exist. Create it, or correct the name."),
        (.tableExists, "ALREADY_EXISTS", "The table exists. Drop it, or choose another name."),
        (
            .tableAltered, "NOT_FOUND",
            "The table was dropped or altered during the write. Check its columns and retry."
        ),
        (
            .tableDamaged, "DATA_LOSS",
            "A file of the table is damaged or missing, and no intact copy was found. Restore or drop the table; `marble doctor` names it."
        ),
        (
            .schemaMismatch, "FAILED_PRECONDITION",
            "The written columns don't match the table's. The message lists the table's columns."
        ),
        (
            .duplicateKey, "ALREADY_EXISTS",
            "An inserted key or a written `UNIQUE` value exists, or occurs twice in the batch. To replace rows by their keys, use an upsert."
        ),
        (
            .checkViolation, "INVALID_ARGUMENT",
            "A written row violates a `CHECK` constraint, which the message names. Correct the row."
        ),
        (
            .notNullViolation, "INVALID_ARGUMENT",
            "A written row has a null in a `NOT NULL` column or in the primary key. Correct the row."
        ),
        (
            .invalidValue, "INVALID_ARGUMENT",
            "A value is malformed, or out of range for its type. Correct the value."
        ),
        (
            .sequenceExhausted, "FAILED_PRECONDITION",
            "A sequence or an identity column has reached its limit. Widen the column's type, or restart the sequence."
        ),
        (
            .objectNotFound, "NOT_FOUND",
            "The schema, view, index, constraint, sequence or type doesn't exist. Create it, or correct the name."
        ),
        (
            .objectExists, "ALREADY_EXISTS",
            "A schema, view, index, constraint, sequence or type with the name exists. Drop it, or choose another name."
        ),
        (
            .objectInUse, "FAILED_PRECONDITION",
            "Other objects depend on the one that is to be dropped or changed. Drop them first."
        ),
        (
            .positionMismatch, "FAILED_PRECONDITION",
            "A named position does not have the expected value, so nothing was written. Read the position, and continue from there."
        ),
        (
            .noPrimaryKey, "FAILED_PRECONDITION",
            "The operation requires a table with a primary key."
        ),
        (
            .sequenceTooOld, "FAILED_PRECONDITION",
            "The session no longer remembers this sequence number. Read the table to see whether the batch was written."
        ),
        (
            .sessionRace, "FAILED_PRECONDITION",
            "While the batch was in flight, its sequence number was used for another table, or its session was evicted. Later batches of the stream may have been written, so check the table."
        ),
        (
            .changesUnavailable, "OUT_OF_RANGE",
            "The change feed can't continue from this index. Read the table, then subscribe from the index of that read."
        ),
        (
            .pinNotFound, "NOT_FOUND",
            "The pinned snapshot has expired, or the node has restarted. Use another node, or pin a new snapshot."
        ),
        (
            .noLeader, "UNAVAILABLE",
            "No leader is known, or leadership changed, and the refused request had no effect. Retry, possibly on another node."
        ),
        (
            .shardUnavailable, "UNAVAILABLE",
            "A shard that the request needs has no quorum or no reachable copy, and the request had no effect. The message names the shard and its nodes. Retry when they are up."
        ),
        (
            .outcomeUnknown, "UNAVAILABLE",
            "The write may or may not have taken effect. Retry only an idempotent write."
        ),
        (.overloaded, "RESOURCE_EXHAUSTED", "Too many writes are waiting. Retry with a backoff."),
        (.diskFull, "RESOURCE_EXHAUSTED", "Free space on the disk that the message names."),
        (
            .upgradeRequired, "FAILED_PRECONDITION",
            "The feature requires all nodes to run this release. Upgrade the other nodes."
        ),
        (.syntaxError, "INVALID_ARGUMENT", "The SQL statement can't be parsed. Correct it."),
        (
            .transactionNotFound, "NOT_FOUND",
            "The transaction has ended, or was begun on another node. Begin a new transaction."
        ),
        (
            .readOnlyTransaction, "FAILED_PRECONDITION",
            "The statement writes, and its transaction is `READ ONLY`."
        ),
        (
            .preparedStatementNotFound, "NOT_FOUND",
            "The node doesn't have the prepared statement. Prepare it again."
        ),
        (
            .statementTimeout, "DEADLINE_EXCEEDED",
            "The statement exceeded the node's statement timeout. Simplify it, or raise the timeout."
        ),
        (
            .statementCancelled, "CANCELLED",
            "The statement was cancelled with the action `cancel_statement`."
        ),
        (
            .outOfMemory, "RESOURCE_EXHAUSTED",
            "The request needs more memory or spill space than it may use. Process less data at a time, or raise the setting that the message names: `memory_budget_bytes`, `sql_memory_bytes` or `sql_spill_bytes`."
        ),
        (
            .sqlEngineFailed, "INTERNAL",
            "DuckDB failed with an internal error. The next statement restarts the SQL process."
        ),
        (.memberRemoved, "NOT_FOUND", "Between nodes: the caller was removed from the cluster."),
        (
            .secondCluster, "FAILED_PRECONDITION",
            "Between nodes: the caller belongs to another cluster with the same cluster ID."
        ),
    ]
}
