package import MarbleDB
package import MarbleJSON
package import NIOCore

/// A ticket or command for what is written to a table (`docs/usage/changes.md`).
package struct ChangesRequest: Sendable {
    package var table: String
    /// The entry of the log after which the changes begin; 0 for the table's beginning, nil for now.
    package var index: UInt64?
    package var columns: [String]?
    /// Whether to go on with what is written from now on.
    package var follows: Bool = true
    /// Whether the table's current rows precede the changes.
    package var includesSnapshot: Bool = false
    /// Whether the changes of a materialized view are netted by its key.
    private var isKeyed: Bool = false
    /// Whether a keyed subscriber has applied the truncation of the commit that it resumes with.
    private var isTruncated: Bool = false
    /// The columns by which the changes of a sink are netted; nil for the primary or derived key.
    private(set) var key: [String]?
    package var options = ChangeOptions()
    private var parameters: JSONValue?

    package init(table: String) { self.table = table }

    package init(_ reader: JSONObjectReader) throws {
        var reader = reader
        table = try reader.requiredString("changes")
        index = try reader.count("after").map(UInt64.init)
        columns = try reader.strings("columns")
        follows = try reader.bool("follow") ?? true
        includesSnapshot = try reader.bool("snapshot") ?? false
        options.condition = try reader.string("where")
        parameters = reader.value("params")
        options.parameters = try ScanRequest.parameters(parameters)
        options.includesPrevious = try reader.bool("previous") ?? false
        options.includesCommitTime = try reader.bool("commit_time") ?? false
        isKeyed = try reader.bool("keyed") ?? false
        isTruncated = try reader.bool("truncated") ?? false
        options.sink = try reader.string("sink")
        key = try reader.strings("key")
        try reader.finish()
        try checkSink()
        if options.sink != nil { options.includesCommitTime = true }
        guard !isTruncated || isKeyed && index != nil else {
            throw EngineError(
                .invalidArgument,
                "\"truncated\" resumes keyed changes, so it requires \"keyed\" and \"after\"")
        }
        guard !isKeyed || !options.includesPrevious else {
            throw EngineError(
                .invalidArgument,
                "\"keyed\" can't be combined with \"previous\"; omit both to receive a view's old rows as deletes"
            )
        }
        guard follows || index != nil || includesSnapshot else {
            throw EngineError(
                .invalidArgument,
                "\"follow\": false needs \"after\": the index after which to return changes")
        }
        guard !includesSnapshot || index == nil else {
            throw EngineError(
                .invalidArgument,
                "\"snapshot\" starts with the table's current rows, so it can't be combined with \"after\"; omit \"snapshot\" to resume a subscription"
            )
        }
    }

    private func checkSink() throws(EngineError) {
        if let key, options.sink == nil || key.isEmpty || Set(key).count < key.count {
            throw EngineError(
                .invalidArgument, "\"key\" requires \"sink\", and one or more distinct columns")
        }
        guard options.sink != nil else { return }
        guard columns == nil, options.condition == nil, !isKeyed else {
            throw EngineError(
                .invalidArgument,
                "\"sink\" can't be combined with \"columns\", \"where\" or \"keyed\"; to select rows or columns, deliver a materialized view"
            )
        }
        guard includesSnapshot || index != nil else {
            throw EngineError(.invalidArgument, "\"sink\" requires \"snapshot\" or \"after\"")
        }
    }

    /// The read of the rows that precede the changes.
    var snapshot: ScanRequest {
        var request = ScanRequest(table: table)
        request.columns = columns
        (request.condition, request.parameters) = (options.condition, options.parameters)
        return request
    }

    /// What nets the changes of the request's subscription; nil unless they are keyed.
    func keyedChanges(
        of subscription: ChangeSubscription, in database: Database, storage: SubscriberScratch,
        keyOfView: (MaterializedView) -> [String]?
    ) throws(DatabaseError) -> KeyedChanges? {
        guard isKeyed else { return nil }
        return try KeyedChanges(
            subscription, in: database, storage: storage, isTruncated: isTruncated,
            keyOfView: keyOfView)
    }

    /// The request as a ticket's text.
    package var json: ByteBuffer {
        JSONWriter.object { writer in
            writer.member("changes", table)
            if let index { writer.member("after", index) }
            if let columns {
                writer.key("columns")
                writer.array(columns) { $0.value($1) }
            }
            if let sink = options.sink { writer.member("sink", sink) }
            if let key {
                writer.key("key")
                writer.array(key) { $0.value($1) }
            }
            if isKeyed { writer.member("keyed", true) }
            if isTruncated { writer.member("truncated", true) }
            if !follows { writer.member("follow", false) }
            if includesSnapshot { writer.member("snapshot", true) }
            if let condition = options.condition { writer.member("where", condition) }
            if let parameters { writer.member("params", parameters) }
            if options.includesPrevious { writer.member("previous", true) }
            if options.includesCommitTime { writer.member("commit_time", true) }
        }
    }
}
