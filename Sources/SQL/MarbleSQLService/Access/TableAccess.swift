internal import MarbleArrow
package import MarbleDB
package import MarbleFlight
internal import MarbleJSON
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Decides what a caller may do with schemas, tables, views and types.
///
/// A caller without grants has its role everywhere. The path of a grant is `[]` for all schemas, `[schema]`, or
/// `[schema, name]`. Names of tables are compared by their bytes, after the entry point has resolved them.
package struct TableAccess: Sendable {
    /// The table with the idempotency keys of all HTTP clients. No grant covers it.
    package static let idempotencyTable: String = "marble_idempotency_keys"

    private let identity: FlightIdentity?
    let database: Database
    /// Whether the caller runs SQL, the only way to read temporary tables.
    var isForSQL: Bool = false
    /// The caller's session, whose temporary tables and views need no role.
    var session: NameSession?

    /// - Parameter identity: nil where the node doesn't authenticate clients.
    package init(_ identity: FlightIdentity?, _ database: Database) {
        self.identity = identity
        self.database = database
    }

    /// Access to nothing, for a service that hasn't been given its caller.
    package static func denyingAll(_ database: Database) -> TableAccess {
        var nobody = FlightIdentity(name: "an unknown caller", role: .reader)
        nobody.grants = []
        return TableAccess(nobody, database)
    }

    /// The caller's access for a ticket, which has no session.
    package var outsideSQL: TableAccess { TableAccess(identity, database) }

    /// Whether the caller's role applies to the whole cluster.
    package var isUnrestricted: Bool { identity?.grants == nil }

    /// The name of a caller with grants; nil for any other caller.
    package var restrictedName: String? { isUnrestricted ? nil : identity?.name }

    /// The caller's name; nil if it administers the whole cluster.
    package var nameUnlessAdministrator: String? {
        identity.flatMap { isUnrestricted && $0.role >= .admin ? nil : $0.name }
    }

    /// Equal for callers that see the same tables, so that they can share what is derived from the catalog.
    var visibility: [[ExactText]]? { identity?.grants?.map { $0.path.map(\.exact) } }

    /// The ID of the declared source or sink that is the caller; nil for any other caller.
    package var connectorID: String? {
        identity?.grants?.first { $0.path.count == 3 && $0.path.starts(with: Self.connectorPath) }?
            .path.last
    }

    /// Precedes a connector's ID in the path of one of its grants. No credential can have such a long path.
    package static let connectorPath: [String] = ["marble", "connector"]

    // MARK: Tables

    /// The tables that the caller may read now.
    package var readableTables: [TableDescription] {
        isUnrestricted
            ? database.tables : database.tables.filter { allows(.reader, table: $0.name) }
    }

    /// The stored name of one of the caller's temporary tables.
    package func storedName(ofTemporary name: String) -> String {
        QualifiedName(temporary: name, of: session?.id ?? NameSession.placeholderID).stored
    }

    /// The tables of a state that the caller may read.
    func readableTables(of state: DatabaseState) -> [DatabaseState.TableOutline] {
        state.outlines.filter { allows(.reader, table: $0.name) }
    }

    /// Whether the caller has a role for the table, view or type with a stored name, which needn't exist.
    package func allows(_ role: FlightRole, table stored: String) -> Bool {
        if let owner = QualifiedName(temporary: stored)?.session {
            // A caller without a session has no temporary tables, and may be told so.
            if isForSQL, session == nil, owner == NameSession.placeholderID { return true }
            // Outside SQL, a node writes the rows of an ingestion, and an administrator may drop the table.
            guard !isForSQL, isUnrestricted, role > .reader else { return owner == session?.id }
        }
        // A statement that requires `admin` also has to read the table that it names.
        if isForSQL, role < .admin, StagingTable.isName(stored) { return false }
        guard let identity else { return true }
        guard let grants = identity.grants else { return identity.role >= role }
        let name: QualifiedName = database.catalog.objects.qualifiedName(ofStored: stored)
        return !StagingTable.isName(stored) && stored.lowercased() != Self.idempotencyTable
            && grants.contains { $0.role >= role && covers($0.path, name) }
    }

    private func covers(_ path: [String], _ name: QualifiedName) -> Bool {
        guard let schema = path.first else { return true }
        guard schema.sqlKey == name.schema.sqlKey else { return false }
        if path.count > 1 { return path[1].exact == name.name.exact }
        guard name.schema == QualifiedName.defaultSchema,
            name.name.utf8.contains(UInt8(ascii: "."))
        else { return true }
        // A name with a dot may belong to a schema that this node hasn't applied yet, or that only a snapshot still has.
        let objects: CatalogObjects = database.catalog.objects
        let exists: Bool =
            database.catalog.hasTable(named: name.name)
            || objects.object(.view, named: name.name) != nil
        return exists && database.catalog.objects.qualifiedName(ofStored: name.name) == name
    }

    /// Throws `permissionDenied` unless the caller has a role for a stored name.
    ///
    /// - Parameter written: the name as the caller gave it, for the message, which must not reveal the table's own spelling.
    package func require(
        _ role: FlightRole, table stored: String, writtenAs written: String? = nil,
        for what: String
    ) throws(FlightError) {
        guard !allows(role, table: stored) else { return }
        guard !isUnrestricted || !StagingTable.isName(stored) else {
            throw Self.denial(ofStagingTable: stored)
        }
        throw denial(role, of: "table \(JSONValue.quoted(written ?? stored))", for: what)
    }

    /// The refusal of a request that reads or writes a staging table. It is the same for every role, and for a missing
    /// table.
    package static func denial(ofStagingTable name: String) -> FlightError {
        FlightError(
            .permissionDenied,
            "the name \(JSONValue.quoted(name)) is reserved for uncommitted rows and the state of views, which no client can read or write; use the name of a table or view"
        )
    }

    /// Throws if a new default uses a sequence that the caller may not. Every writer of the table could then use it.
    func requireSequences(of fields: [ArrowField], after old: ArrowSchema?) throws(FlightError) {
        let known: [String] = old?.fields.flatMap(\.sequenceNames) ?? []
        for name in fields.filter({ $0.identity == nil }).flatMap(\.sequenceNames)
        where !known.contains(name) {
            try require(
                .writer,
                table: database.catalog.objects.object(.sequence, named: name)?.name ?? name,
                writtenAs: name, for: "a default that uses this sequence")
        }
    }

    /// What a message calls a table that the caller hasn't named.
    func shown(table: String) -> String {
        allows(.reader, table: table)
            ? "table \"\(table)\"" : "a table that the caller may not read"
    }

    /// The error of a view's refresh, which can quote the rows of its sources.
    package func shown(error: String, of view: MaterializedView) -> String {
        ([view.name] + view.sources.map(\.table)).allSatisfy { allows(.reader, table: $0) }
            ? error : "the cause is shown only to readers of all its sources"
    }

    // MARK: Schemas

    /// Whether the caller has a role for a whole schema, which needn't exist.
    package func allows(_ role: FlightRole, schema: String) -> Bool {
        guard let identity else { return true }
        guard let grants = identity.grants else { return identity.role >= role }
        return grants.contains {
            $0.role >= role && $0.path.count <= 1 && Self.isAbout(schema, $0)
        }
    }

    /// Whether the caller may learn that a schema exists, because it has a role for the schema or for a name in it.
    package func shows(schema: String) -> Bool {
        identity?.grants?.contains { Self.isAbout(schema, $0) } ?? true
    }

    /// Throws `permissionDenied` unless the caller may learn that a schema exists.
    func requireShown(schema: String) throws(FlightError) {
        guard !shows(schema: schema) else { return }
        throw FlightError(
            .permissionDenied,
            "\(identity?.name ?? "the caller") has no role for schema \(JSONValue.quoted(schema)): use other credentials, or have a role granted"
        )
    }

    private static func isAbout(_ schema: String, _ grant: FlightGrant) -> Bool {
        grant.path.first.map { $0.sqlKey == schema.sqlKey } ?? true
    }

    /// Throws `permissionDenied` unless the caller has a role for a whole schema.
    package func require(_ role: FlightRole, schema: String, for what: String) throws(FlightError) {
        guard !allows(role, schema: schema) else { return }
        throw denial(role, of: "schema \(JSONValue.quoted(schema))", for: what)
    }

    // MARK: The cluster

    /// Throws `permissionDenied` unless the caller has a role for the whole cluster.
    package func requireClusterWide(_ role: FlightRole, for what: String) throws(FlightError) {
        guard let name = restrictedName else {
            try identity?.require(role, for: what)
            return
        }
        throw FlightError(
            .permissionDenied,
            "\(name) is limited to some schemas and tables, and \(what) needs the role \(role.rawValue) for the whole cluster: use other credentials"
        )
    }

    /// Runs a check, and repeats a failed one after `catchUp`, because this node may not have applied a new schema yet.
    package func check(
        _ body: () throws -> Void, catchingUp catchUp: () async throws -> Void
    ) async throws {
        do { try body() } catch let error as FlightError
            where error.code == .permissionDenied && !isUnrestricted
        {
            try await catchUp()
            try body()
        }
    }

    /// The refusal of something for which the caller lacks a role.
    func denial(_ role: FlightRole, of subject: String, for what: String) -> FlightError {
        do throws(FlightError) {
            if isUnrestricted { try identity?.require(role, for: what) }
        } catch { return error }
        return FlightError(
            .permissionDenied,
            "\(identity?.name ?? "the caller") lacks the role \(role.rawValue) for \(subject), which \(what) needs: use other credentials, or have the role granted"
        )
    }
}

extension FlightIdentity {
    /// The highest role that the caller has for anything.
    var highestRole: FlightRole { grants?.map(\.role).max() ?? role }
}
