package import MarbleArrow
import MarbleQuery
package import NIOCore

/// Decides with DuckDB's parser which columns a `CHECK` refers to, before a command is proposed.
extension ExpressionEvaluator {
    /// The checks of a new table, with their columns listed, and spelled so that replicas can follow a renamed column. Simple checks
    /// are unambiguous, and invalid declarations are left for `TableConstraints` to reject.
    package func resolving(_ checks: [TableCheck], in schema: ArrowSchema, table: String)
        async throws -> [TableCheck]
    {
        let schema: ArrowSchema = schema.asEvaluated
        guard
            let declared = try? TableConstraints(
                checks: checks, unique: [], indexes: [], schema: schema, table: table),
            let enforcer = CheckEnforcer(declared.checks, schema: schema, table: table)
        else { return checks }
        var resolved: [TableCheck] = []
        for (given, enforced) in zip(checks, enforcer.checks) {
            var check: TableCheck = enforced.definition
            if enforced.violation == nil, let parsed = try await parse(check) {
                if !given.listsColumns {
                    check.columns = parsed.columns(among: schema.fields.map(\.name))
                }
                check.expression = parsed.spelledOut(for: check.columns)
            }
            // A generated name depends on the columns.
            check.name = given.name
            resolved.append(check)
        }
        return resolved
    }

    /// The same for the checks in the metadata of a new table's schema.
    package func resolvingChecks(in schemaMessage: ByteBuffer, table: String) async throws
        -> ByteBuffer
    {
        let key: String = TableOptions.Name.checks.metadataKey
        guard let (schema, _) = try? TableDefinition.decodeSchema(schemaMessage, subject: table),
            let text = schema.metadata[key],
            let given = try? TableConstraints(unchecked: [.checks: text]),
            (try? TableConstraints(declaredIn: schema.withoutDictionaries, table: table)) != nil
        else { return schemaMessage }
        let checks: [TableCheck] = try await resolving(given.checks, in: schema, table: table)
        guard checks != given.checks else { return schemaMessage }
        var metadata: ArrowMetadata = schema.metadata
        metadata[key] = TableConstraints(unchecked: checks).texts[.checks]
        return ByteBuffer(
            bytes: ArrowIPC.encodeSchema(ArrowSchema(schema.fields, metadata: metadata)))
    }

    /// Throws unless all later writes can evaluate the defaults and checks of a definition, with the meaning that they have now.
    package func validate(_ definition: ProposedDefinition) async throws {
        for (old, new) in definition.renamedChecks {
            guard let before = try await parse(old), let after = try await parse(new),
                !before.isRenamed(as: after, from: old.columns, to: new.columns)
            else { continue }
            let columns: [String] = zip(old.columns, new.columns).filter { $0.exact != $1.exact }
                .map { "\(TableConstraints.shown($0)) to \(TableConstraints.shown($1))" }
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(definition.table)\": renaming column \(columns.joined(separator: " and ")) would change the meaning of the \(definition.expressions.generatedFields.contains { $0.name == new.name } ? "generated column" : "CHECK constraint") \"\(old.name)\", in which the old or new name is ambiguous; remove the constraint first, or copy the rows to a new table",
                reason: .objectInUse)
        }
        try await validateExpressions(
            in: definition.expressions, table: definition.table, isAltered: definition.isAltered)
    }

    private func parse(_ check: TableCheck) async throws -> ParsedCheck? {
        guard let expression = try? RowExpression(check.expression) else { return nil }
        return try await references(in: check).map { ParsedCheck(expression, references: $0) }
    }
}
