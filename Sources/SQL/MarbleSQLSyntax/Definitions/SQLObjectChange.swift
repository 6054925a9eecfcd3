/// A statement about schemas, views, sequences, sources or sinks. Views have their stored names.
package enum SQLObjectChange: Sendable, Equatable {
    /// What `CREATE` does if the name is taken.
    package enum IfExists: Sendable { case fail, keep, replace }

    case createSchema(String, IfExists)
    case dropSchema(String, ifExists: Bool, isCascading: Bool)
    case createView(SQLView, IfExists)
    case dropView(String, ifExists: Bool, isCascading: Bool)
    case renameView(String, to: String, ifExists: Bool)
    case createMaterializedView(SQLMaterializedView, IfExists)
    case dropMaterializedView(String, ifExists: Bool, isCascading: Bool)
    /// Its action is a rename or a change of options.
    case alterMaterializedView(String, SQLAlteration.Action, ifExists: Bool)
    /// `PAUSE`, or `RESUME`.
    case pauseMaterializedView(String, isPaused: Bool, ifExists: Bool)
    case refreshMaterializedView(String)
    case refreshBuckets(String, SQLBucketRange)
    case sequence(SQLSequenceChange)
    case connector(SQLConnectorChange)

    var kind: StatementKind {
        switch self {
        case .createSchema: .createSchema
        case .dropSchema: .dropSchema
        case .createView: .createView
        case .dropView: .dropView
        case .renameView: .alterView
        case .createMaterializedView: .createMaterializedView
        case .dropMaterializedView: .dropMaterializedView
        case .alterMaterializedView, .pauseMaterializedView: .alterMaterializedView
        case .refreshMaterializedView: .refresh
        case .refreshBuckets: .refreshRange
        case .connector(let change): change.kind
        case .sequence(let change):
            switch change.action {
            case .create: .createSequence
            case .restart: .alterSequence
            case .drop: .dropSequence
            }
        }
    }

    var isReplacing: Bool {
        switch self {
        case .createSchema(_, let ifExists), .createView(_, let ifExists),
            .createMaterializedView(_, let ifExists):
            ifExists == .replace
        case .sequence(let change): change.isReplacing
        case .dropSchema, .dropView, .renameView, .dropMaterializedView, .alterMaterializedView,
            .pauseMaterializedView, .refreshMaterializedView, .refreshBuckets, .connector:
            false
        }
    }

    /// The view that changes; nil for any other statement.
    package var view: String? {
        switch self {
        case .createView(let view, _): view.name
        case .alterMaterializedView(let name, _, _), .pauseMaterializedView(let name, _, _): name
        case .createMaterializedView(let created, _): created.view.name
        case .dropMaterializedView(let name, _, _), .refreshMaterializedView(let name): name
        case .dropView(let name, _, _), .renameView(let name, _, _), .refreshBuckets(let name, _):
            name
        case .createSchema, .dropSchema, .sequence, .connector: nil
        }
    }
}

/// A view's definition.
package struct SQLView: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case name = "name"
        case aliases = "aliases"
        case query = "query"
    }

    /// Its stored name.
    package var name: String
    /// The names that it gives to its first columns.
    package var aliases: [String]
    package var query: String

    package init(name: String, aliases: [String], query: String) {
        self.name = name
        self.aliases = aliases
        self.query = query
    }

    /// Tokenizes its query, which the catalog stores as it was written.
    package var text: SQLText { SQLText(query) }

    /// The statement that shows the view to one connection.
    package var creation: String {
        let list = aliases.isEmpty ? "" : " (\(aliases.sqlList))"
        return "CREATE TEMP VIEW \(name.sqlName)\(list) AS \(query)"
    }
}
