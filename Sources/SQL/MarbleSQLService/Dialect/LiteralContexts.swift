internal import MarbleArrow
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// Finds the types of literals without a cast, by describing their statement with parameters in their places.
///
/// A definition is described through its `TypingQuery`.
struct LiteralContexts {
    let translator: StatementTranslator
    let written: String
    let sites: ValueSites
    /// Those of the literals whose types are known.
    let edits: [Int: ValueSites.Edit]

    /// These limit the work for a statement whose every description fails.
    private static let descriptionCountMax: Int = 100
    private static let describedByteCountMax: Int = 1 << 20

    private static let advice: String =
        "\nIf the statement is correct, cast its literals, because their types could not be found."

    private var session: SQLSession { translator.session }

    /// The types by the sites' indices, without those of the places that require a constant, such as the label of an `ENUM`.
    func types(of open: [Int]) async throws -> [(Int, ArrowField)] {
        let failure: FlightError
        switch try await describe(open.map { [$0] }) {
        case .success(let found): return found
        case .failure(let error): failure = error
        }
        guard open.count > 1 else { return [] }
        // An expression that `GROUP BY` repeats must have the same parameter in both places.
        let groups = Dictionary(grouping: open) { Array(sites.operation(of: sites.all[$0]).utf8) }
            .values
        var waiting: [[[Int]]] = [groups.sorted { $0[0] < $1[0] }]
        var remainingCount = min(
            Self.descriptionCountMax, 3 + Self.describedByteCountMax / written.utf8.count)
        var found: [(Int, ArrowField)] = []
        while let part = waiting.popLast() {
            guard remainingCount > 0 else {
                var error = failure
                error.message += Self.advice
                throw error
            }
            remainingCount -= 1
            if case .success(let types) = try await describe(part) {
                found += types
            } else if part.count > 1 {
                waiting += [
                    Array(part.prefix(part.count / 2)), Array(part.dropFirst(part.count / 2)),
                ]
            }
        }
        return found
    }

    /// The types of those literals that stand alone in a construct which passes no type to a parameter.
    /// A literal in a list gets the type of the items.
    func types(around literals: [Int]) async throws -> [(Int, ArrowField)] {
        guard let (sql, groups) = sites.statement(surrounding: literals, editing: edits) else {
            return []
        }
        switch try await describe(sql, groups) {
        case .success(let found): return found.map { ($0, $1.leaf) }
        case .failure(var error):
            error.message += Self.advice
            throw error
        }
    }

    /// - Parameter groups: the sites that share a parameter.
    private func describe(_ groups: [[Int]]) async throws -> Result<
        [(Int, ArrowField)], FlightError
    > {
        let all = groups + sites.all.indices.filter { sites.all[$0].use != nil }.map { [$0] }
        let numbers = Dictionary(
            uniqueKeysWithValues: zip(all, 1...).flatMap { group, number in
                group.map { ($0, number) }
            })
        let sql = sites.statement { index in numbers[index].map { .value("$\($0)") } ?? edits[index]
        }
        return try await describe(sql, groups)
    }

    private func describe(_ sql: String, _ groups: [[Int]]) async throws -> Result<
        [(Int, ArrowField)], FlightError
    > {
        let explained = try? SQLExplanation(SQLText(sql))?.statement.description
        var ticket = SQLTicket(sql: explained ?? sql, transaction: translator.transaction)
        ticket.origin = SQLTicket.Origin(text: written, notices: DialectNotices())
        do {
            let prepared = try await session.prepare(ticket)
            let fields =
                prepared.isQuery || prepared.changesRows
                ? Array(zip(1..., try await session.describe(prepared).parameterSchema.fields))
                : try await session.sql.describer.parameters(ofDefinition: prepared)
            return .success(
                fields.flatMap { number, field in
                    groups.indices.contains(number - 1)
                        ? groups[number - 1].map { ($0, field) } : []
                })
        } catch let error as FlightError
            where error.code == .invalidArgument || error.code == .unimplemented
        {
            return .failure(error)
        }
    }
}
