internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarblePostgresDialect
internal import MarblePostgresFunctions
internal import MarblePostgresValues
internal import MarbleQuery
internal import MarbleReplication
internal import MarbleSQLSyntax

/// Translates a statement of PostgreSQL's protocol into one with DuckDB's meaning, and finds the types that this needs.
struct DialectRun {
    let translator: StatementTranslator

    /// Each round can describe only the calls whose arguments an earlier one has described.
    private static let roundCountMax: Int = 32
    private static let descriptionCountMax: Int = 1000
    private static let ownFunctions: [UInt8] = Array(DialectFunction.prefix.utf8)

    private var session: SQLSession { translator.session }

    func translate(_ written: String, parameterTypes: [UInt32]) async throws -> (
        text: String, jsonColumns: [Int], assumed: AssumedTypes
    ) {
        guard session.caller.dialect.isPostgres else { return (written, [], AssumedTypes()) }
        let mode: PostgresTranslation.Mode = session.caller.hasPostgresMeaning ? .whole : .additions
        let types: [ValueType] = parameterTypes.map(ValueType.init(oid:))
        var (catalog, isCurrent): (SessionTypes, Bool) = (SessionTypes(session), false)
        for round in 1...Self.roundCountMax {
            let result = try await attempt(written, mode: mode, types: types, catalog: catalog)
            let mayDescribe: Bool =
                catalog.described.count + catalog.missing.count <= Self.descriptionCountMax
                && round < Self.roundCountMax - 1
            // In the default dialect, a statement stays as it is where types are unknown.
            if !catalog.missing.isEmpty, mayDescribe || mode == .whole {
                guard mayDescribe else { break }
                try await describe(missingIn: catalog)
                continue
            }
            let usesTypes: Bool = (try? result.get().usesTypes) ?? true
            // This node may not have applied the newest change of a table's columns.
            if usesTypes, !catalog.assumed.isEmpty, !exchange(&isCurrent, with: true) {
                try await session.host.linearizeInterruptibly()
                if catalog.version != session.host.database.catalog.version {
                    catalog = SessionTypes(session)
                    continue
                }
            }
            let translation: PostgresTranslation = try result.mapError(WireError.init).get()
            if usesTypes, !session.host.database.membersHave(.watermarks),
                translation.text.utf8.firstRange(of: Self.ownFunctions) != nil
            {
                try session.host.require(.watermarks, for: "this use of PostgreSQL's functions")
            }
            return (
                translation.text, translation.jsonColumns,
                usesTypes ? catalog.assumed : AssumedTypes()
            )
        }
        throw WireError(
            .programLimitExceeded,
            "the statement has too many views and calls whose types must be described; divide it")
    }

    private func attempt(
        _ written: String, mode: PostgresTranslation.Mode, types: [ValueType], catalog: SessionTypes
    ) async throws -> Result<PostgresTranslation, DialectError> {
        func run() -> Result<PostgresTranslation, DialectError> {
            Result { () throws(DialectError) in
                try PostgresTranslation(
                    written, mode: mode, parameterTypes: types, catalog: catalog)
            }
        }
        guard !StatementMemory.isFree(written) else { return run() }
        return try await BlockingExecutor.run(if: BlockingExecutor.isNeeded(toParse: written)) {
            try await session.caller.memory?.hold(
                PostgresTranslation.byteCount(toTranslate: written, mode: mode), for: \.rewrite)
            return run()
        }
    }

    private func describe(missingIn catalog: SessionTypes) async throws {
        for (query, isRequired) in catalog.takeMissing() {
            do {
                let ticket: SQLTicket = try await translator.ticket(respelling: query, of: query)
                let prepared: PreparedStatement = try await session.prepare(ticket)
                // The tables behind a view are recorded first, so that any later change is noticed.
                for name in prepared.parsed.names.tables {
                    if let table = try? session.sql.table(name) { catalog.assumed.add(table) }
                }
                let schema: ArrowSchema = try await session.describe(prepared).schema
                catalog.described[query] = .some(RelationOutline(schema, primaryKey: []))
            } catch let error as FlightError
                where !isRequired
                && [.invalidArgument, .notFound, .unimplemented, .permissionDenied].contains(
                    error.code)
            {
                catalog.described[query] = .some(nil)
            }
        }
    }
}

/// Answers a translation from the node's catalog, and collects the queries that must be described for its next attempt.
private final class SessionTypes: DialectCatalog {
    let version: Int
    var described: [String: RelationOutline?] = [:]
    private(set) var missing: [(query: String, isRequired: Bool)] = []
    private var requested: Set<String> = []
    var assumed: AssumedTypes = AssumedTypes()
    private let session: SQLSession

    init(_ session: SQLSession) {
        (self.session, version) = (session, session.host.database.catalog.version)
    }

    func table(named parts: [String]) -> RelationOutline? {
        let resolver: NameResolver = session.sql.resolver
        var parts: [String] = Array(parts.suffix(2))
        if parts.count == 2, parts[0] == "public", SessionObjects(session).isPublicMain {
            parts[0] = "main"
        }
        guard let table = (try? resolver.path.existing(parts)).flatMap(resolver.readableTable)
        else { return nil }
        assumed.add(table)
        return RelationOutline(table.schema, primaryKey: table.primaryKey)
    }

    func isCatalogRelation(_ parts: [String]) -> Bool {
        session.caller.dialect.hasCatalogRelation(parts)
    }

    func describe(_ query: String, isRequired: Bool) -> RelationOutline? {
        if let known = described[query] { return known }
        if requested.insert(query).inserted { missing.append((query, isRequired)) }
        return nil
    }

    func takeMissing() -> [(query: String, isRequired: Bool)] { exchange(&missing, with: []) }
}

extension RelationOutline {
    fileprivate init(_ schema: ArrowSchema, primaryKey: [String]) {
        self.init(columns: schema.fields.map { ($0.name, ValueType($0)) }, primaryKey: primaryKey)
    }
}

extension ValueType {
    /// Stored JSON is compared like `jsonb`, because PostgreSQL's `json` has no comparisons.
    fileprivate init(_ field: ArrowField) {
        switch ValueKind(field) {
        case .array: self = ValueType(field.leaf).array
        case .document: self = .other
        case .text:
            self.init(.text)
            if case .enumeration? = field.plain.declaredType {
                enumeration = field.plain.sqlTypeName
            }
        case .json: self.init(.jsonb)
        case .decimal(_, let scale): self.init(.numeric, scale: max(scale, 0))
        case .unsigned, .hugeint, .bignum: self.init(.numeric)
        case .time(.nanosecond), .timestamp(.nanosecond, _):
            self.init(named: PostgresType(field).name)
            scale = 9
        default: self.init(named: PostgresType(field).name)
        }
    }

    fileprivate init(oid: UInt32) {
        guard let type = PostgresType(oid: oid) else {
            self = .unknown
            return
        }
        self =
            type.elementOID == 0
            ? ValueType(named: type.name) : ValueType(oid: type.elementOID).array
    }
}

extension WireError {
    fileprivate init(_ error: DialectError) {
        let state: SQLState =
            switch error.kind {
            case .syntax: .syntaxError
            case .unsupported: .featureNotSupported
            case .undefinedFunction: .undefinedFunction
            case .undefinedColumn: .undefinedColumn
            case .invalidText: .invalidTextRepresentation
            case .tooComplex: .programLimitExceeded
            }
        self.init(state, error.message)
    }
}
