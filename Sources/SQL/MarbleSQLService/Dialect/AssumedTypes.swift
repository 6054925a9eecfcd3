internal import MarbleArrow
internal import MarbleDB
internal import MarblePostgresValues

/// Has the columns of the tables on which a translation is based. With other types, it could return wrong values.
struct AssumedTypes: Sendable {
    private var schemas: [String: ArrowSchema] = [:]

    var isEmpty: Bool { schemas.isEmpty }

    mutating func add(_ table: DatabaseState.TableOutline) { schemas[table.name] = table.schema }

    /// Throws if a column has another type in the state that a statement reads. Added and dropped columns do no harm.
    func check(in scope: StatementScope?, of sql: SQLService) throws(WireError) {
        for (name, assumed) in schemas {
            guard
                let table = (try? scope?.olderSnapshot?.outline(of: name))
                    ?? (try? sql.table(name)),
                table.schema != assumed,
                assumed.fields.contains(where: { old in
                    table.schema[sqlName: old.name].map { $0.type != old.type } == true
                })
            else { continue }
            throw WireError(
                .serializationFailure,
                "the type of a column has changed while the statement was starting; run the transaction again"
            )
        }
    }
}
