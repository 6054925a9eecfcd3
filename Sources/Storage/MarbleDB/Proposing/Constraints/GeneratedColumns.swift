package import MarbleArrow
import MarbleQuery

/// The rules for defining identity columns and generated columns. Only the leader applies them: replicas receive finished rows.
package enum GeneratedColumns {
    /// Their results don't depend on their arguments alone.
    private static let changingFunctions: Set<String> = [
        "random", "setseed", "uuid", "uuidv4", "uuidv7", "gen_random_uuid", "nextval", "now",
        "today", "ago", "transaction_timestamp", "txid_current",
        "get_current_time", "get_current_timestamp", "version",
    ]
    /// These need no parentheses.
    private static let changingWords: Set<String> = [
        "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
        "current_schema",
    ]

    /// Whether a schema needs `RaftFeatures.generatedValues`.
    static func occur(in schema: ArrowSchema) -> Bool {
        schema.fields.contains { $0.hasGeneratedValues || !$0.sequenceNames.isEmpty }
    }

    /// A schema from which a table without them is created.
    package static func removed(from schema: ArrowSchema) -> ArrowSchema {
        guard occur(in: schema) else { return schema }
        return schema.replacingColumnMetadata { field in
            var field: ArrowField = field
            (field.identity, field.generation) = (nil, nil)
            field.metadata[CounterAdvance.metadataKey] = nil
            if !field.sequenceNames.isEmpty { field.metadata[ColumnDefault.metadataKey] = nil }
            return field.metadata
        }
    }

    /// Throws for an invalid declaration.
    ///
    /// - Parameter old: may keep defaults whose sequences were dropped with their schema.
    static func check(
        _ table: TableDefinition, after old: Table? = nil, in objects: CatalogObjects,
        _ features: MemberFeatures
    ) throws(DatabaseError) {
        guard occur(in: table.schema) else { return }
        try features.require(.generatedValues, for: "a column with generated values")
        let known: [String] = old?.schema.fields.flatMap(\.sequenceNames) ?? []
        for field in table.schema.fields {
            if let flaw = flaw(of: field, in: table) {
                throw TableConstraints.refusal(table.name, "column \"\(field.name)\" \(flaw)")
            }
            for name in field.sequenceNames
            where field.identity == nil && !known.contains(name) && !StagingTable.isName(table.name)
            {
                _ = try objects.sequence(named: name)
                guard let session = QualifiedName(temporary: name)?.session,
                    session != QualifiedName(temporary: table.name)?.session
                else { continue }
                throw TableConstraints.refusal(
                    table.name,
                    "only a temporary table can use a temporary sequence; create a permanent one")
            }
        }
    }

    private static func flaw(of field: ArrowField, in table: TableDefinition) -> String? {
        let texts: [String] = [
            ColumnIdentity.metadataKey, ColumnGeneration.metadataKey, ColumnDefault.metadataKey,
        ].compactMap { field.metadata[$0] }
        guard field.hasGeneratedValues else { return nil }
        guard texts.count == 1 else {
            return "can have only one of DEFAULT, IDENTITY and a generation expression"
        }
        if field.metadata[ColumnIdentity.metadataKey] != nil,
            field.type.integerLimits == nil || field.nullable
        {
            return
                "is an identity column, so it must be NOT NULL and have an integer type of up to 64 bits"
        }
        guard texts[0] == field.identity?.jsonText ?? field.generation?.jsonText else {
            return
                "has invalid metadata marble.identity or marble.generated; define the column with SQL"
        }
        guard let generation = field.generation else {
            return field.identity?.sequence.flaw.map { "has an invalid identity: \($0)" }
        }
        guard !table.primaryKey.contains(field.name) else {
            return
                "is generated from other columns, so it can't be in the primary key; use a UNIQUE constraint"
        }
        for column in generation.columns {
            guard let position = table.schema.index(of: column) else {
                return "is generated from column \"\(column)\", which is missing"
            }
            guard table.schema.fields[position].generation == nil else {
                return
                    "can't be generated from the generated column \"\(column)\"; repeat that column's expression"
            }
        }
        let expression: RowExpression
        do { expression = try RowExpression(generation.expression) } catch {
            return "has an expression that \(error.text)"
        }
        guard !expression.hasLambda else {
            return "can't be generated with a lambda function; use a list comprehension"
        }
        for position in expression.tokens.indices
        where expression.column(at: position, among: generation.columns) == nil {
            guard let name = expression.name(at: position)?.lowercased(),
                changingWords.contains(name)
                    || (changingFunctions.contains(name) || name.hasPrefix("current_")
                        || name == "age" && expression.argumentCount(ofCallAt: position) == 1)
                        && expression.token(position + 1) == .symbol("(")
            else { continue }
            return "can't be generated with \(name), whose result changes; use a DEFAULT"
        }
        return nil
    }

    /// A table's new columns, whose expressions follow renamed ones. Throws if stored values would no longer match their expression.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    static func following(_ new: ArrowSchema, sources: [Int?], of table: Table)
        throws(DatabaseError) -> ArrowSchema
    {
        var fields: [ArrowField] = new.fields
        for (position, field) in new.fields.enumerated() {
            guard var generation = field.generation else { continue }
            guard let old = sources[position].map({ table.schema.fields[$0] }),
                old.generation == generation, old.type == field.type
            else {
                throw DatabaseError(
                    .failedPrecondition,
                    "table \"\(table.name)\": the generated column \"\(field.name)\" can get its type and expression only from ALTER TABLE with ADD COLUMN; drop it, and add it that way"
                )
            }
            let columns: [String] = try generation.columns.map { (column) throws(DatabaseError) in
                guard let source = table.schema.index(of: column),
                    let next = sources.firstIndex(of: source),
                    new.fields[next].type == table.schema.fields[source].type
                else {
                    throw DatabaseError(
                        .failedPrecondition,
                        "column \"\(column)\" of table \"\(table.name)\" can't be dropped or change its type, because column \"\(field.name)\" is generated from it; drop that first",
                        reason: .objectInUse)
                }
                return new.fields[next].name
            }
            if let expression = try? RowExpression(generation.expression) {
                generation = ColumnGeneration(
                    expression: expression.renaming(
                        zip(generation.columns, columns).map { (old: $0, new: $1) }),
                    columns: columns)
            }
            fields[position].generation = generation
        }
        return ArrowSchema(fields, metadata: new.metadata)
    }
}

extension TableCheck {
    /// The expression of a generated column, for the rules that it shares with checks; nil for another column.
    init?(generating field: ArrowField) {
        guard let generation = field.generation else { return nil }
        self.init(name: field.name, expression: generation.expression, columns: generation.columns)
    }
}
