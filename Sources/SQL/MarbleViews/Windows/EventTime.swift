/// How watermarks close the windows of a `Freeze` (`docs/internals/event-time.md`). The raw values of the coding keys in this file
/// are the stored format.
package struct EventTime: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case isFinal = "isFinal"
        case streams = "streams"
        case spreadMicroseconds = "spreadMicroseconds"
        case holdbackMicroseconds = "holdbackMicroseconds"
        case startPosition = "startPosition"
    }

    /// The time column of a source that has a watermark.
    struct Stream: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case column = "column"
            case isConfined = "isConfined"
        }

        var column: Column
        /// Whether each row of its table affects only the windows that have the row's time.
        var isConfined: Bool
    }

    /// True for `EMIT ON WINDOW CLOSE`: the view has only the closed windows.
    package var isFinal: Bool
    var streams: [Stream]
    /// How much later than the first of a row's windows its last one is. Only hopping windows overlap.
    var spreadMicroseconds: Int64
    /// The part of `Freeze.microseconds` for which a window waits for later rows of a joined stream.
    package var holdbackMicroseconds: Int64
    /// For sessions: the view's column with their start.
    var startPosition: Int?
}

/// Marks a stage whose groups each belong to one window, and leave when that closes.
struct Closing: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case bucket = "bucket"
    }

    /// A key, or the end of a session.
    var column: Column
    /// The column's value for the first window of a time, as an expression of `Freeze.column`.
    var bucket: String
}

extension ViewPlan {
    /// The stages that have a `Closing`.
    var closingStages: [Node] { stages.filter { self[$0].closing != nil } }

    /// The operators that run only when windows close, on the closed groups of earlier stages. Their own stages stay empty.
    ///
    /// There are none unless final results need no other rows than those groups.
    var deferredOperators: Set<Node> {
        guard freeze?.eventTime?.isFinal == true else { return [] }
        var (deferred, maintained): (Set<Node>, Set<Node>) = ([], [])
        for node in operators.indices {
            let own = self[node]
            let readsGroups = own.dependencies.map {
                deferred.contains($0) || self[$0].closing != nil
            }
            let isClosed = zip(own.dependencies, readsGroups).allSatisfy {
                if case .constant = self[$0].kind { true } else { $1 }
            }
            if isClosed, readsGroups.contains(true), !own.hasStage || own.closing != nil {
                deferred.insert(node)
            } else if own.hasStage {
                maintained.insert(node)
            }
        }
        guard deferred.contains(root) else { return [] }
        for node in operators.indices.reversed() where maintained.contains(node) {
            maintained.formUnion(self[node].dependencies)
        }
        return deferred.subtracting(maintained)
    }

    /// The stage of the sessions that watermarks close; nil for other windows.
    var closingSessions: SessionSQL? {
        closingStages.lazy.compactMap { SessionSQL($0, in: self) }.first
    }

    /// The table of a source's column, and its name there.
    func origin(of column: Column) -> (table: String, name: String)? {
        for case .source(let table, let names) in operators.map(\.kind) {
            if let name = names[column] { return (table, name) }
        }
        return nil
    }

    /// The name of a table's time column, and whether the table is confined to windows; nil unless the plan reads that column.
    func stream(_ table: String) -> (name: String, isConfined: Bool)? {
        for stream in freeze?.eventTime?.streams ?? [] {
            if let own = origin(of: stream.column), own.table == table {
                return (own.name, stream.isConfined)
            }
        }
        return nil
    }

    /// The `Freeze` with a table's name for the time; nil if the plan follows watermarks, and reads no event time of that table.
    package func freeze(of table: String) -> Freeze? {
        guard var own = freeze, own.eventTime != nil else { return freeze }
        guard let name = stream(table)?.name else { return nil }
        own.timeColumn = name
        return own
    }

    /// The value that a stage's `Closing.column` has for the first window that is open at a watermark.
    func firstOpenValue(of stage: Node, at watermark: String) -> String {
        guard var own = freeze, let closing = self[stage].closing else {
            preconditionFailure("only a closing stage has open windows")
        }
        own.bucket = closing.bucket
        return own.firstOpenBucket(at: watermark, in: self)
    }
}
