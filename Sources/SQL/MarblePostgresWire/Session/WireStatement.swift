internal import Foundation
internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// A client's statement, with all that its executions share.
final class WireStatement: NamedObject {
    enum Kind {
        case empty
        /// The SQL service runs it.
        case sql
        case session(SessionStatement)
        case setting(SettingStatement)
        case copy(CopyStatement)
        case subscribe(SubscribeStatement)
    }

    /// How the SQL service has last described it.
    struct Plan {
        let typed: TypedStatement
        let basis: DescriptionBasis
    }

    static let noun: String = "prepared statement"
    static let countMax: Int = 10_000
    static let states: (missing: SQLState, duplicate: SQLState) = (
        .invalidStatementName, .duplicatePreparedStatement
    )

    let text: String
    let creation: Date = Date()
    let kind: Kind
    /// For a statement of the SQL service, it is known once that has prepared the statement.
    var sqlKind: StatementKind
    var tag: CommandTag { sqlKind.traits.tag }
    private(set) lazy var listsConnection: Bool = CatalogPrelude.listings.mayOccur(in: text)
    let declaredTypes: [UInt32]
    /// The query of a `DECLARE`.
    private(set) var query: WireStatement?
    /// Nil in a simple query, which isn't described.
    var plan: Plan?
    /// Whether the client presumably sends the text for each execution, so that a retry gets a new description.
    var isSingleUse: Bool = false
    var parameterTypes: [UInt32]
    /// Nil if it returns no rows, or isn't described.
    var schema: ArrowSchema? { didSet { lastEncoder = nil } }
    private var lastEncoder: (formats: [ValueFormat], style: TextStyle, encoder: RowEncoder)?

    /// - Parameter sql: one statement.
    init(_ sql: SQLText, declaredTypes: [UInt32] = [], of client: ClientState) throws {
        let tree = try StatementTranslator(client.session, in: nil).sessionStatement(sql)
        (text, sqlKind) = (sql.description, tree?.kind ?? .select)
        (self.declaredTypes, parameterTypes) = (declaredTypes, declaredTypes)
        kind = try Self.kind(of: tree, sql)
        if case .session(.declare(let cursor)) = kind {
            query = try WireStatement(
                SQLText(cursor.query), declaredTypes: declaredTypes, of: client)
        }
    }

    private static func kind(of tree: StatementTree?, _ sql: SQLText) throws -> Kind {
        switch tree {
        case .empty: .empty
        case .session(let statement): .session(statement)
        case .configuration(let statement):
            .setting(SettingStatement(syntax: statement, isUse: sql.firstWord == "USE"))
        case .copy(let copy): .copy(try CopyStatement(copy))
        case .subscribe(let subscribe): .subscribe(try SubscribeStatement(subscribe))
        case nil, .query, .rows, .truncate, .create, .drop, .alter, .index, .object, .type,
            .setting:
            .sql
        }
    }

    var byteCount: Int { text.utf8.count + 4 * declaredTypes.count }

    /// Whether a failed transaction accepts it.
    var isValidAfterFailure: Bool {
        switch kind {
        case .empty, .session(.end): true
        case .session(.savepoint(let change)): change.action == .rollBack
        default: false
        }
    }

    /// Nil without a schema.
    func encoder(formats: [ValueFormat], style: TextStyle) throws -> RowEncoder? {
        guard let schema else { return nil }
        if lastEncoder?.formats != formats || lastEncoder?.style != style {
            lastEncoder = (
                formats, style, try RowEncoder(schema, formats: formats, style: style)
            )
        }
        return lastEncoder?.encoder
    }

    /// Whether a result has the columns that the client was told.
    func announces(_ actual: ArrowSchema?) -> Bool {
        (schema?.fields ?? []).elementsEqual(actual?.fields ?? []) {
            $0.name == $1.name && PostgresType($0).oid == PostgresType($1).oid
        }
    }

    func checkResult(_ actual: ArrowSchema?) throws(WireError) {
        guard !announces(actual) else { return }
        // Drivers recognize the message or the routine, and prepare the statement again.
        var error = WireError(.featureNotSupported, "cached plan must not change result type")
        error.routine = "RevalidateCachedQuery"
        throw error
    }
}
