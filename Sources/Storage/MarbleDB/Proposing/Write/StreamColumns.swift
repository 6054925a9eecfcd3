import MarbleArrow
import MarbleJSON
import MarbleQuery

/// How the columns of a stream become those of its table: decided once for each definition of the table.
struct StreamColumns {
    /// What a batch becomes.
    struct Way {
        var layout: BatchLayout
        /// Nil if the batch's bytes are kept as they are.
        var conversion: ArrowBatchConversion?
        /// The columns that are appended to the batch before its conversion.
        var defaults: [ColumnDefault] = []
    }

    /// For upserts and inserts.
    let rows: Result<Way, DatabaseError>
    /// For deletes, which need only the columns of the primary key.
    let keys: Result<Way, DatabaseError>
    /// Whether the stream has nothing to merge into, because it would create a table that has no key or only a key.
    private var lacksTable: Bool = false
    /// Of the columns that the stream omits.
    private(set) var defaults: [ColumnDefault] = []
    private(set) var upserts: UpsertRule = UpsertRule()

    /// Throws `failedPrecondition`, naming the column, if the table can't take the stream's columns.
    ///
    /// - Parameters:
    ///   - isNew: the table is to be made of the stream's schema.
    ///   - writesRows: `ContinuedColumns.writesRows`.
    ///   - generates: false if the stream's generated columns have been computed already.
    init(
        _ schema: ArrowSchema, of table: Table, isNew: Bool, writesRows: Bool = false,
        generates: Bool
    ) throws(DatabaseError) {
        let generates: Bool = generates && !table.schema.generatedFields.isEmpty
        if isNew, table.primaryKey.isEmpty || schema.fields.count == table.primaryKey.count {
            // Whoever deletes by key doesn't say what else the table will have.
            rows = .success(try Self.way(schema, to: table, .allColumns))
            keys = .failure(Catalog.noTable(JSONValue.quoted(table.name)))
            lacksTable = true
            return
        }
        if !generates, Self.hasSameBytes(schema, as: table.schema) {
            rows = .success(Way(layout: .allColumns))
            keys = table.isKeyed ? rows : .failure(Self.noKey(table))
            return
        }
        try Self.check(schema, of: table)
        let defaults: [ColumnDefault] = ColumnDefault.omitted(
            by: schema, in: table.typedSchema, generates: generates)
        self.defaults = defaults
        upserts = UpsertRule(omitting: defaults, of: table)
        let defaulted = Set(defaults.map(\.field.name))
        let isMissing = { (field: ArrowField) in
            schema.index(of: field.name) == nil && !defaulted.contains(field.name)
        }
        let omittedKey: DatabaseError? = Self.omittedKey(in: schema, of: table)
        let hasKeyOnly =
            table.isKeyed && omittedKey == nil && schema.fields.count == table.primaryKey.count
        if let missing = table.keySchema.fields.first(where: isMissing) {
            throw Self.misfit(table, "column \"\(missing.name)\" of the primary key is missing")
        } else if hasKeyOnly, !writesRows, table.schema.fields.contains(where: isMissing) {
            // All other columns would become null, where perhaps only the operation was forgotten.
            rows = .failure(Self.keyOnly(table))
        } else if let missing = table.schema.fields.first(where: { !$0.nullable && isMissing($0) })
        {
            let error = Self.misfit(
                table, "column \"\(missing.name)\" is missing and is not nullable")
            guard table.isKeyed else { throw error }
            rows = .failure(error)
        } else {
            rows = .success(try Self.way(schema, to: table, .allColumns, adding: defaults))
        }
        if !table.isKeyed {
            keys = .failure(Self.noKey(table))
        } else if let omittedKey {
            keys = .failure(omittedKey)
        } else if Self.hasSameBytes(schema, as: table.sortedKeySchema) {
            keys = .success(Way(layout: .sortedKeyColumns))
        } else {
            keys = .success(try Self.way(schema, to: table, .keyColumns))
        }
    }

    /// For merges, which write only the stream's columns. Most streams never need it.
    ///
    /// - Parameter addsDefaults: whether all members can give new rows the defaults of omitted columns.
    func mergeWay(_ schema: ArrowSchema, of table: Table, addsDefaults: Bool) throws(DatabaseError)
        -> Way
    {
        guard !lacksTable else { throw Catalog.noTable(JSONValue.quoted(table.name)) }
        guard table.isKeyed else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\" has no primary key, so rows can't be merged into it; use upsert or insert to append them",
                reason: .noPrimaryKey)
        }
        let positions: [Int] = schema.fields.compactMap { table.schema.index(of: $0.name) }
        if let omittedKey = Self.omittedKey(in: schema, of: table) { throw omittedKey }
        let defaults: [ColumnDefault] = addsDefaults ? defaults : []
        var (written, initial): (Set<Int>, [Int]) = (Set(positions), [])
        for omitted in defaults {
            guard let position = table.schema.index(of: omitted.field.name) else { continue }
            written.insert(position)
            // The key of an existing row stays as it is.
            let inputs: [String] =
                omitted.generation?.columns.filter { !table.primaryKey.contains($0) } ?? []
            let missing: [String] = inputs.filter { schema.index(of: $0) == nil }
            if missing.count == inputs.count, omitted.field.nullable || inputs.isEmpty {
                initial.append(position)
            } else if let column = missing.first {
                throw Self.misfit(
                    table,
                    "a merge can't compute the generated column \"\(omitted.field.name)\" without column \"\(column)\" (include it, or use UPDATE)"
                )
            }
        }
        return try Self.way(
            schema, to: table, .someColumns(written.sorted(), initial: initial),
            adding: defaults)
    }

    /// The refusal of an operation that finds rows by their keys, for which a default is no substitute.
    private static func omittedKey(in schema: ArrowSchema, of table: Table) -> DatabaseError? {
        table.primaryKey.first { schema.index(of: $0) == nil }.map {
            misfit(table, "column \"\($0)\" of the primary key is missing")
        }
    }

    /// Names and bytes agree, in order. Whether nulls are allowed is not compared: each batch's nulls
    /// are checked against the table's schema.
    private static func hasSameBytes(_ schema: ArrowSchema, as other: ArrowSchema) -> Bool {
        schema.fields.count == other.fields.count
            && zip(schema.fields, other.fields).allSatisfy {
                $0.name.exact == $1.name.exact && $0.type.hasSameBytes(as: $1.type)
                    && $0.extensionMismatch(with: $1) == nil
            }
    }

    /// Every column must be one of the table's, once, with values that can be the table's.
    private static func check(_ schema: ArrowSchema, of table: Table) throws(DatabaseError) {
        var names: Set<ExactText> = []
        for field in schema.fields {
            guard names.insert(field.name.exact).inserted else {
                throw misfit(
                    table, "the stream has two columns \"\(field.name)\" (rename or drop one)")
            }
            guard let position = table.schema.index(of: field.name) else {
                let remedy =
                    table.lookalike(of: field.name) ?? "rename the column, or leave it out"
                throw misfit(table, "the table has no column \"\(field.name)\" (\(remedy))")
            }
            let wanted = table.schema.fields[position]
            if let mismatch = field.extensionMismatch(with: wanted) {
                throw misfit(table, unlike(mismatch.field, mismatch.other, in: field))
            }
            guard ArrowConversion(from: field.type, to: wanted.type) != nil else {
                throw misfit(
                    table,
                    "column \"\(field.name)\" is \(field.type), in the table it is \(wanted.type) "
                        + "(cast it to \(wanted.type) before it is sent)")
            }
        }
    }

    /// - Parameter column: the column that the field is, or is in.
    private static func unlike(
        _ field: ArrowField, _ wanted: ArrowField, in column: ArrowField
    ) -> String {
        func named(_ field: ArrowField) -> String {
            let parameters = field.extensionMetadata ?? ""
            return (field.extensionName ?? "")
                + (parameters.isEmpty ? "" : " \(String(parameters.prefix(256)))")
        }
        let nested = field == column ? "" : "field \"\(field.name)\" of "
        return
            "\(nested)column \"\(column.name)\" has the extension type \(named(field)), in the table "
            + "it is \(named(wanted)) (convert it, or send it as plain \(wanted.type))"
    }

    private static func way(
        _ schema: ArrowSchema, to table: Table, _ layout: BatchLayout,
        adding defaults: [ColumnDefault] = []
    ) throws(DatabaseError) -> Way {
        let target = table.schema(of: layout)
        if defaults.isEmpty, hasSameBytes(schema, as: target) { return Way(layout: layout) }
        let replaced: Set<String> = Set(defaults.map(\.field.name))
        do throws(ArrowError) {
            let conversion = try ArrowBatchConversion(
                from: ArrowSchema(
                    schema.fields.filter { !replaced.contains($0.name) } + defaults.map(\.field)),
                to: target)
            return Way(layout: layout, conversion: conversion, defaults: defaults)
        } catch {
            throw misfit(table, error.message)
        }
    }

    private static func misfit(_ table: Table, _ what: String) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "the stream's schema doesn't fit table \"\(table.name)\": \(what); the table has "
                + table.schema.fields.prefix(32).map(\.description).joined(separator: ", "),
            reason: .schemaMismatch)
    }

    private static func noKey(_ table: Table) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "table \"\(table.name)\" has no primary key, so rows can't be deleted from it; "
                + "drop the table, or create one with a primary key", reason: .noPrimaryKey)
    }

    private static func keyOnly(_ table: Table) -> DatabaseError {
        DatabaseError(
            .failedPrecondition,
            "the stream has only the primary key's columns of table \"\(table.name)\": enough for a "
                + "delete, but not for an upsert or insert; send more columns, or "
                + "{\"operation\": \"delete\"} as app_metadata")
    }
}
