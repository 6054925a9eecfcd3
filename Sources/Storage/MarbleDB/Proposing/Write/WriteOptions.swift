import MarbleJSON
import NIOCore

/// What a batch's `app_metadata` asks for.
struct WriteOptions: Sendable {
    var operation = CommandOperation.upsert
    /// nil if the batch is not part of an exactly-once session.
    var session: String?
    var sequence: UInt64 = 0
    /// Whether the sequence was refused before.
    var retriesRefused = false
    /// The stream that the batch belongs to, which the leader names, not the client.
    var streamID: UInt64?
    var part: BatchPart?
    var hasPieces = false
    /// The index of the log up to which tables may have changed, if the write depends on that.
    var unchangedSince: UInt64?
    /// Which tables; nil for the one that is written to.
    var unchangedTables: [String]?
    /// The same for the log, made of these.
    var condition: WriteCondition?

    init() {}

    /// Reads `{"operation": "upsert" | "insert" | "delete" | "merge", "session": "…", "sequence": n, "unchanged_since": n,
    /// "unchanged_tables": ["…"]}`.
    init(appMetadata: ByteBuffer) throws(DatabaseError) {
        do {
            try self.init(json: appMetadata)
        } catch {
            throw DatabaseError(reading: error)
        }
    }

    private init(json appMetadata: ByteBuffer) throws {
        let subject = "app_metadata"
        let json = try JSONValue(parsing: appMetadata, subject: subject)
        var members = try JSONObjectReader(json, subject: subject)
        switch try members.string("operation") {
        case nil, "upsert": operation = .upsert
        case "insert": operation = .insert
        case "delete": operation = .delete
        case "merge": operation = .merge
        case .some(let other):
            throw DatabaseError(
                .invalidArgument,
                "app_metadata has the unknown operation \(JSONValue.quoted(other)); "
                    + "it may be upsert, insert, delete or merge")
        }
        session = try members.string("session")
        let sequence = try members.count("sequence")
        unchangedSince = try members.count("unchanged_since").map { UInt64($0) }
        unchangedTables = try members.strings("unchanged_tables")
        try members.finish()
        guard (session == nil) == (sequence == nil) else {
            throw DatabaseError(
                .invalidArgument,
                "app_metadata must have both \"session\" and \"sequence\", or neither")
        }
        guard unchangedTables == nil || unchangedSince != nil else {
            throw DatabaseError(
                .invalidArgument,
                "\"unchanged_tables\" in app_metadata needs \"unchanged_since\"")
        }
        self.sequence = UInt64(sequence ?? 0)
        if let session {
            let byteCount = session.utf8.count
            guard (1...CommandFormat.sessionByteCountMax).contains(byteCount) else {
                throw DatabaseError(
                    .invalidArgument,
                    "\"session\" in app_metadata must have 1 to "
                        + "\(CommandFormat.sessionByteCountMax) bytes, not \(byteCount)")
            }
        }
    }
}
