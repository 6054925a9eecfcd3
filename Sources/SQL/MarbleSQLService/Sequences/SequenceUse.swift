internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Answers a statement's calls of `nextval`, as far as its caller may use the sequences.
struct SequenceUse {
    let source: any SequenceSource
    /// The tables that it writes. The sequences of their defaults need no further permission.
    let tables: [DatabaseState.TableOutline]
    /// Nil if it may use no others.
    var access: StatementAccess?

    static let misplaced: FlightError = FlightError(
        .invalidArgument, "nextval() can be used only in queries, changes of rows and defaults")

    func next(_ count: Int, of name: String, in database: Database) async throws -> [Int64] {
        do {
            if let field = tables.lazy.flatMap(\.schema.fields).first(where: {
                $0.sequenceNames.contains(name)
            }) {
                if let values = try await source.next(count, of: field) { return values }
            } else {
                guard let access else { throw Self.misplaced }
                try access.require(.writer, table: name, in: .sequences, for: "nextval()")
            }
            return try await source.next(
                count, of: database.catalog.objects.sequence(named: name),
                subject: "sequence \"\(name)\"")
        } catch let error as DatabaseError {
            throw error.status
        }
    }
}

extension SequenceUse {
    init(_ statement: StatementSource, _ host: any SQLHost) throws {
        var tables: [DatabaseState.TableOutline] = []
        if case .refresh = statement { throw Self.misplaced }
        if case .scope(let scope) = statement { tables = try scope.writableTables() }
        self.init(source: host.sequences, tables: tables, access: StatementAccess(host))
    }
}
