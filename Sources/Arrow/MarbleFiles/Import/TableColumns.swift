internal import MarbleArrow

/// Matches the columns of all files with those of the table, and decides the types of new ones. It does no I/O.
struct TableColumns {
    /// How the columns of one file are read.
    struct Mapping {
        var plans: [ColumnPlan] = []
        /// Whether the profiles prove that all values fit, so that no trial run is needed.
        var isProven = true
        var notes: [String] = []
        /// Names the table's keys, if the file has their columns.
        var metadata: ArrowMetadata = [:]
    }

    /// A column of the table, and what the files have for it.
    private struct Column {
        var field: ArrowField
        var isInTable: Bool
        var profile: ValueProfile?
        var typed: [ArrowField] = []
        var cast: ArrowType?
        var fileCount = 0
    }

    let schema: ArrowSchema
    let key: [String]
    /// Those of the table; a new table gets those of the first file.
    let rules: TableRules
    let notes: [String]
    private(set) var mappings: [Mapping] = []
    /// The markers that are read as null, by column name.
    private(set) var nullMarkers: [String: NullMarkers] = [:]

    init(_ files: [ExaminedFile], options: ImportOptions, table: ImportTable?) throws {
        var columns = (table?.schema.fields ?? []).map {
            Column(field: $0, isInTable: true)
        }
        let addsColumns = table?.addsColumns ?? true
        let sources = files.map(\.columns)
        let positions = try zip(files, sources).map {
            try Self.match($1, of: $0.file.name, with: &columns, addsColumns: addsColumns)
        }
        let key = try Self.key(files, columns.map(\.field), options, table)
        let partitionKey = try ImportPartitionKey(
            specified: options.partitionKey,
            exported: (files[0].source as? TypedSource)?.partitionKey, key: key, table: table)
        let planner = ColumnPlanner(
            profiles: columns.filter { !$0.field.type.isText }.compactMap(\.profile),
            options: options.values
        ) { $0.file < 0 ? "a folder name" : files[$0.file].source.place(of: $0.offset) }
        var planned: [(plan: ColumnPlan, isProven: Bool)?] = []
        for column in columns {
            guard column.fileCount > 0 else {
                planned.append(nil)
                continue
            }
            if key.contains(column.field.name) || !column.field.nullable {
                column.profile?.nulls = NullMarkers()
            }
            let field = try Self.field(of: column, planner, fileCount: files.count)
            let reader = try planner.reader(
                field.name, field, column.profile, isCast: column.cast != nil)
            let nulls: NullMarkers = planner.nulls(field.name, reader.type, column.profile)
            nullMarkers[field.name] = nulls
            let plan = ColumnPlan(
                field: ArrowField(
                    field.name, reader.type, nullable: field.nullable, metadata: field.metadata),
                reader: reader, isKey: key.contains(field.name),
                roundsFloats: options.values.roundsFloats, hasNullMarkers: !nulls.isEmpty)
            planned.append(
                (
                    plan,
                    column.profile.map {
                        field.isUntyped ? $0.isEmpty : planner.isProven(reader.type, $0)
                    } ?? false
                ))
        }
        var keyMetadata: ArrowMetadata =
            key.isEmpty ? [:] : [ImportTable.primaryKeyMetadataKey: key.joined(separator: ",")]
        if !partitionKey.columns.isEmpty {
            keyMetadata[ImportTable.partitionKeyMetadataKey] = partitionKey.columns.joined(
                separator: ",")
        }
        self.key = key
        let rules: TableRules =
            table.map { TableRules(in: $0.schema.metadata) }
            ?? (files[0].source as? TypedSource)?.rules ?? TableRules()
        self.rules = rules
        let fields: [ArrowField] = planned.compactMap { $0?.plan.field }
        let hasKey: Bool = key.allSatisfy { name in fields.contains { $0.name == name } }
        var metadata: ArrowMetadata = hasKey ? keyMetadata : [:]
        var notes: [String] = planner.notes + partitionKey.notes
        for entry in rules.unknownEntries where table == nil { metadata[entry.key] = entry.value }
        for column in columns
        where column.isInTable && column.fileCount > 0 && column.field.hasIndependentCounter {
            notes.append(
                "warning: the imported values don't advance the counter of column \(column.field.name.quoted), "
                    + "which can generate them again; restart it after them with ALTER TABLE or ALTER SEQUENCE"
            )
        }
        let twins = Dictionary(grouping: columns, by: { $0.field.name.lowercased() }).values
            .filter { $0.count > 1 && $0.contains { !$0.isInTable } }.flatMap {
                $0.map(\.field.name)
            }
        if !twins.isEmpty {
            notes.append(
                "warning: the names of the columns \(Self.list(twins.sorted())) differ only in case, so SQL shows some of them with a suffix such as _1"
            )
        }
        if table == nil, !rules.subjects.isEmpty {
            for name in rules.keys { metadata[name] = rules.metadata[name] }
            notes.append(
                "the new table keeps these from the exported table: "
                    + rules.subjects.joined(separator: ", "))
        }
        if table == nil, !rules.otherOptions.isEmpty {
            let names = rules.otherOptions.joined(separator: ", ")
            notes.append(
                "warning: the new table lacks these options of the exported table: \(names); set them with ALTER TABLE"
            )
        }
        schema = ArrowSchema(fields, metadata: metadata)
        self.notes = notes
        guard table != nil || !schema.fields.isEmpty else {
            throw FileError(
                "\(files[0].file.name) has no rows from which to create the table; create it first")
        }
        for (number, file) in files.enumerated() {
            var (mapping, partlyMissing): (Mapping, [String]) = (Mapping(), [])
            for (source, position) in zip(sources[number], positions[number]) {
                guard let (plan, isProven) = planned[position] else { continue }
                mapping.plans.append(plan)
                if file.format == .json, source.hasNulls, plan.field.hasDefault, !plan.isRequired {
                    partlyMissing.append(plan.field.name)
                }
                if !isProven || plan.isRequired && source.hasNulls { mapping.isProven = false }
            }
            let present = Set(positions[number])
            if !present.isEmpty {
                let missing: [ArrowField] = columns.indices.filter { !present.contains($0) }.map {
                    planned[$0]?.plan.field ?? columns[$0].field
                }
                mapping.notes = try Self.notes(onMissing: missing, of: file.file.name, key: key)
            }
            if !partlyMissing.isEmpty {
                mapping.notes.append(
                    "any rows that lack \(Self.list(partlyMissing)) get null instead of the default"
                )
            }
            if key.allSatisfy({ name in mapping.plans.contains { $0.field.name == name } }) {
                mapping.metadata = keyMetadata
            }
            mappings.append(mapping)
        }
    }

    /// Reports what the columns that a file lacks get. Throws for one that requires a value.
    private static func notes(onMissing fields: [ArrowField], of file: String, key: [String]) throws
        -> [String]
    {
        let nulls: [ArrowField] = fields.filter { !$0.hasDefault }
        if let field = nulls.first(where: { key.contains($0.name) || !$0.nullable }) {
            let reason: String = key.contains(field.name) ? "part of the primary key" : "NOT NULL"
            throw FileError(
                "\(file) lacks column \(field.name.quoted), which is \(reason); "
                    + "add the column to \(Wording.input)")
        }
        let defaults: [String] = fields.filter(\.hasDefault).map(\.name)
        var notes: [String] = []
        if !nulls.isEmpty {
            notes.append(
                "\(Wording.input) lacks \(list(nulls.map(\.name))), which its rows set to null")
        }
        if !defaults.isEmpty {
            notes.append(
                "\(Wording.input) lacks \(list(defaults)), which its rows set to the default")
        }
        if fields.contains(where: {
            $0.hasDefault && key.contains($0.name) && $0.metadata["marble.identity"] == nil
        }) {
            notes.append(
                "\(Wording.input) lacks a key column, so duplicate keys are not reported; "
                    + "a row replaces any earlier row that has the same key")
        }
        return notes
    }

    private static func list(_ names: [String]) -> String {
        names.prefix(12).map(\.quoted).joined(separator: ", ") + (names.count > 12 ? ", …" : "")
    }

    /// The position of each of a file's columns in `columns`, to which new ones are added.
    private static func match(
        _ sources: [SourceColumn], of file: String, with columns: inout [Column], addsColumns: Bool
    ) throws -> [Int] {
        let fields = columns.map(\.field)
        let exact = Dictionary(zip(fields.map(\.name), 0...), uniquingKeysWith: min)
        let names = Set(sources.map(\.name))
        var taken: Set<Int> = []
        var positions: [Int] = []
        for source in sources {
            // A name that differs in case matches unless the file has the exact name too.
            var position =
                exact[source.name]
                ?? fields.position(matching: source.name).flatMap {
                    names.contains(fields[$0].name) ? nil : $0
                }
            if position == nil, addsColumns {
                position = columns.count
                columns.append(Column(field: ArrowField(source.name, .null), isInTable: false))
            }
            guard let position else {
                let isForeign = !sources.contains { fields.position(matching: $0.name) != nil }
                throw FileError(
                    "\(file): the table has no column \(source.name.quoted), only "
                        + "\(list(fields.map(\.name))); rename the column, or add it with ALTER TABLE"
                        + (isForeign
                            ? ". If this is a CSV file without a header, specify \(Wording.csv("header=false"))"
                            : "")
                )
            }
            guard taken.insert(position).inserted else {
                throw FileError("\(file) has column \(source.name.quoted) twice; rename one")
            }
            positions.append(position)
            columns[position].fileCount += 1
            columns[position].cast = source.cast ?? columns[position].cast
            switch source.content {
            case .typed(let field): columns[position].typed.append(field)
            case .text(let profile):
                columns[position].profile = columns[position].profile ?? ValueProfile()
                columns[position].profile?.merge(profile)
            }
        }
        return positions
    }

    private static func key(
        _ files: [ExaminedFile], _ fields: [ArrowField], _ options: ImportOptions,
        _ table: ImportTable?
    ) throws -> [String] {
        let exported = table == nil ? (files[0].source as? TypedSource)?.primaryKey : nil
        guard let names = options.key ?? exported.map(ImportTable.columns(ofKey:)) else {
            return table?.key ?? []
        }
        let key = try names.map { name in
            guard let position = fields.position(matching: name) else {
                throw FileError(
                    "the key column \(name.quoted) doesn't exist; specify \(Wording.option("key")) with some of \(list(fields.map(\.name)))"
                )
            }
            return fields[position].name
        }
        guard let table, table.key != key else { return key }
        let existing = table.key.isEmpty ? "no primary key" : "the primary key \(list(table.key))"
        throw FileError(
            "the table exists with \(existing); omit \(Wording.option("key")), or import into a new table"
        )
    }

    /// The table decides the type, then the user, then formats that have types, and last the text of the values.
    private static func field(
        of column: Column, _ planner: ColumnPlanner, fileCount: Int
    ) throws -> ArrowField {
        // A column of type null adopts the type of its first values.
        let hasValues = !column.typed.isEmpty || column.profile?.isEmpty == false
        if column.isInTable, column.field.type != .null || !hasValues { return column.field }
        var field = column.field
        if let cast = column.cast {
            field.type = cast
            return field
        }
        field.type = column.typed.reduce(.null) { $0.common(with: $1.type) }
        if let first = column.typed.first, first.type == field.type {
            field.metadata = first.metadata
        }
        field.nullable = column.typed.count < fileCount || column.typed.contains(where: \.nullable)
        if let profile = column.profile, profile.isJSON, field.type == .null,
            planner.staysUntyped(profile)
        {
            return ArrowField(untyped: field.name)
        }
        if let profile = column.profile, !profile.isEmpty || field.type == .null {
            let inferred = try planner.infer(field.name, profile)
            if field.type == .null || !inferred.isText {
                field.type = field.type.common(with: inferred)
            }
        }
        return field
    }
}
