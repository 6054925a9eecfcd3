/// A statement about a source or sink.
package struct SQLConnectorChange: Sendable, Equatable {
    package enum Value: Sendable, Equatable {
        case text(String)
        /// The name of a secret.
        case secret(String)
    }

    package enum Action: Sendable, Equatable {
        /// The system is `postgres` or `kafka`. Only a source from PostgreSQL has no table.
        case create(system: String, table: String?, options: [String: Value])
        /// A nil value resets its option.
        case set([String: Value?])
        case pause, resume, recopy
        case drop(isForced: Bool)
    }

    package var isSource: Bool
    package var name: String
    /// Whether it has `IF EXISTS` or `IF NOT EXISTS`.
    package var isConditional: Bool
    package var action: Action

    var kind: StatementKind {
        switch action {
        case .create: isSource ? .createSource : .createSink
        case .set, .pause, .resume, .recopy: isSource ? .alterSource : .alterSink
        case .drop: isSource ? .dropSource : .dropSink
        }
    }
}
