import MarbleArrow
import MarbleJSON
import MarbleQuery
import NIOCore

/// How a table's files are encoded.
package enum TableCompression: String, Sendable {
    case auto
    case none
}

/// The options of a table that can change after its creation. Clients see them in the schema's metadata.
///
/// Earlier releases stored such metadata without interpreting it. Options are therefore never derived from a stored schema,
/// unless the command or snapshot that has the schema declares them.
package struct TableOptions: Sendable, Equatable {
    /// An option's name in SQL and JSON.
    package enum Name: String, Sendable, CaseIterable {
        case retention
        case retentionColumn = "retention_column"
        case keepChanges = "keep_changes"
        case keepChangesBytes = "keep_changes_bytes"
        case compression
        case addColumns = "add_columns"
        case checks
        case unique
        case indexes
        /// Puts the types that the columns declare into effect.
        case sqlTypes = "sql_types"
        case versionColumn = "version_column"
        case watermarkColumn = "watermark_column"
        case watermarkDelay = "watermark_delay"
        case watermarkMaxAhead = "watermark_max_ahead"
        case idleAfter = "idle_after"

        /// The options that make up a `WatermarkRule`. They are declared together, by `declaresWatermark`.
        static let watermark: [Name] = [
            .watermarkColumn, .watermarkDelay, .watermarkMaxAhead, .idleAfter,
        ]

        var isOfWatermark: Bool { Self.watermark.contains(self) }

        /// The options that make up `TableConstraints`.
        static let constraints: [Name] = [.checks, .unique, .indexes]

        var isConstraint: Bool { Self.constraints.contains(self) }

        /// Whether it requires `RaftFeatures.sqlObjects`. Such options are declared together, by `declaresConstraints`.
        var isSQLObject: Bool { isConstraint || self == .sqlTypes }

        package var metadataKey: String { "marble." + rawValue }

        /// Whether a text is a possible value. `TableConstraints` reads those of constraints.
        func accepts(_ text: String) -> Bool {
            switch self {
            case .retention, .keepChanges, .idleAfter: OptionQuantity.duration(text) != nil
            case .watermarkDelay, .watermarkMaxAhead: OptionQuantity.delay(text) != nil
            case .keepChangesBytes: OptionQuantity.byteCount(text) != nil
            case .compression: TableCompression(rawValue: text.lowercased()) != nil
            case .addColumns, .sqlTypes: Bool(text.lowercased()) != nil
            case .retentionColumn, .versionColumn, .watermarkColumn, .checks, .unique, .indexes:
                true
            }
        }

        /// The options that have no meaning without this one.
        fileprivate var dependents: [Name] {
            switch self {
            case .retention: [.retentionColumn]
            case .keepChanges: [.keepChangesBytes]
            case .watermarkColumn: Array(Self.watermark.dropFirst())
            default: []
            }
        }
    }

    /// Rows expire `period` after the time in their `column`.
    package struct Retention: Sendable, Equatable {
        package var period: Duration
        package var column: String
    }

    /// The values as the user wrote them; those of the constraints are normalized.
    package private(set) var texts: [Name: String] = [:]
    /// False for a table that has never had an option. Its metadata is left as it is.
    private(set) var areDeclared = false
    /// False for a table that has never had a constraint or an index. That part of its metadata is left as it is.
    private(set) var declaresConstraints = false
    /// The same for `version_column`.
    private(set) var declaresVersions: Bool = false
    /// The same for the options of a watermark.
    private(set) var declaresWatermark: Bool = false
    package private(set) var watermark: WatermarkRule?
    package private(set) var versionColumn: String?
    package private(set) var retention: Retention?
    package private(set) var keepChanges: Duration?
    package private(set) var keepChangesByteCount: Int?
    package private(set) var compression = TableCompression.auto
    package private(set) var addsColumns = false
    package private(set) var declaresTypes: Bool = false
    package private(set) var constraints = TableConstraints()

    package var checks: [TableCheck] { constraints.checks }
    package var unique: [TableIndex] { constraints.unique }
    package var indexes: [TableIndex] { constraints.indexes }

    /// The options of a table that has none.
    init() {}

    /// Throws `invalidArgument` for a value that is malformed or doesn't fit the table's columns.
    ///
    /// - Parameter declaresConstraints: whether the table has had constraints, even if `texts` has none.
    init(
        _ texts: [Name: String], schema: ArrowSchema, table: String,
        declaresConstraints: Bool = false, declaresVersions: Bool = false,
        declaresWatermark: Bool = false
    ) throws(DatabaseError) {
        func value<Value>(
            _ name: Name, _ parse: (String) -> Value?, expected: String
        ) throws(DatabaseError) -> Value? {
            guard let text = texts[name] else { return nil }
            guard let value = parse(text) else {
                throw Self.refusal(
                    table, "\(name.rawValue) is \(Self.shown(text)); specify \(expected)")
            }
            return value
        }
        self.texts = texts
        areDeclared = true
        self.declaresConstraints = declaresConstraints || texts.keys.contains(where: \.isSQLObject)
        if self.declaresConstraints {
            constraints = try TableConstraints(texts, schema: schema, table: table)
            self.texts = Self.replacingConstraints(in: texts, by: constraints)
        }
        let interval =
            "an interval from 1 millisecond to 1000 years, such as '30 days' or '5 seconds'"
        let period = try value(.retention, OptionQuantity.duration, expected: interval)
        keepChanges = try value(.keepChanges, OptionQuantity.duration, expected: interval)
        keepChangesByteCount = try value(
            .keepChangesBytes, OptionQuantity.byteCount,
            expected: "a positive size, such as '1000000' or '10 GiB'")
        compression =
            try value(
                .compression, { TableCompression(rawValue: $0.lowercased()) },
                expected: "auto or none") ?? .auto
        addsColumns =
            try value(.addColumns, { Bool($0.lowercased()) }, expected: "true or false") ?? false
        declaresTypes =
            try value(.sqlTypes, { Bool($0.lowercased()) }, expected: "true or false") ?? false
        if declaresTypes { try TypeDeclarations.check(schema, table: table) }
        for name in Name.allCases where texts[name] == nil {
            guard let dependent = name.dependents.first(where: { texts[$0] != nil }) else {
                continue
            }
            throw Self.refusal(
                table, "\(dependent.rawValue) has no effect without \(name.rawValue); set both")
        }
        guard keepChanges == nil || JournalColumns.canRecord(schema) else {
            throw Self.refusal(
                table,
                "keep_changes supports at most \(JournalColumns.columnCountMax) columns, including nested ones; use fewer columns"
            )
        }
        watermark = try WatermarkRule(texts, schema: schema, table: table)
        self.declaresWatermark = declaresWatermark || watermark != nil
        versionColumn = texts[.versionColumn]
        self.declaresVersions = declaresVersions || versionColumn != nil
        if let versionColumn,
            schema.index(of: versionColumn).map({ schema.fields[$0].canBeVersion }) != true
        {
            throw Self.refusal(
                table,
                "version_column is \(Self.shown(versionColumn)); specify an integer, decimal, timestamp or date column of the table"
            )
        }
        guard let period else { return }
        retention = Retention(
            period: period, column: try Self.timeColumn(texts[.retentionColumn], schema, table))
    }

    /// The options in a schema's metadata.
    ///
    /// - Parameters:
    ///   - hasConstraints: whether those of constraints and indexes take effect too.
    ///   - isNew: whether the table is being created. With a watermark, all options then take effect.
    init(
        inMetadataOf schemaMessage: ByteBuffer, table: String, hasConstraints: Bool = false,
        hasVersions: Bool = false, hasWatermark: Bool = false, isNew: Bool = false
    )
        throws(DatabaseError)
    {
        let (given, _) = try TableDefinition.decodeSchema(
            schemaMessage, subject: "table \"\(table)\"")
        let schema = given.withoutDictionaries
        try self.init(
            Self.texts(in: schema.metadata).filter {
                $0.key == .versionColumn
                    ? hasVersions || isNew && hasWatermark
                    : $0.key.isOfWatermark ? hasWatermark : hasConstraints || !$0.key.isSQLObject
            },
            schema: schema, table: table, declaresConstraints: hasConstraints,
            declaresVersions: hasVersions, declaresWatermark: hasWatermark)
    }

    /// The same options with other constraints and indexes. The caller answers for the rows that the table has.
    func with(_ constraints: TableConstraints, schema: ArrowSchema, table: String)
        throws(DatabaseError) -> TableOptions
    {
        try TableOptions(
            Self.replacingConstraints(in: texts, by: constraints), schema: schema, table: table,
            declaresConstraints: true, declaresVersions: declaresVersions,
            declaresWatermark: declaresWatermark)
    }

    private static func replacingConstraints(
        in texts: [Name: String], by constraints: TableConstraints
    ) -> [Name: String] {
        texts.filter { !$0.key.isConstraint }.merging(constraints.texts) { _, new in new }
    }

    static func texts(in metadata: ArrowMetadata) -> [Name: String] {
        var texts: [Name: String] = [:]
        for name in Name.allCases { texts[name] = metadata[name.metadataKey] }
        return texts
    }

    /// The options after a change. Resetting an option also resets the one that depends on it.
    func changed(
        by change: OptionChange, schema: ArrowSchema, table: String
    ) throws(DatabaseError) -> TableOptions {
        if let (unique, indexes) = try change.index?.applied(to: self, table: table) {
            let constraints = try TableConstraints(
                checks: checks.filter { change.index?.drops(constraint: $0.name) != true },
                unique: unique, indexes: indexes, schema: schema, table: table)
            return try with(constraints, schema: schema, table: table)
        }
        var texts = texts
        for name in change.reset + change.reset.flatMap(\.dependents) { texts[name] = nil }
        texts.merge(change.set) { _, new in new }
        let next = try TableOptions(
            texts, schema: schema, table: table, declaresConstraints: declaresConstraints,
            declaresVersions: declaresVersions, declaresWatermark: declaresWatermark)
        guard next.declaresTypes == declaresTypes || !schema.hasDeclaredTypes else {
            throw Self.refusal(
                table,
                "sql_types can't change while a column has the metadata \(DeclaredType.metadataKey); change the column's type with ALTER TABLE"
            )
        }
        if let added = next.checks.first(where: { !checks.contains($0) }) {
            throw DatabaseError(
                .unimplemented,
                "the CHECK constraint \"\(added.name)\" can't be added to the existing table \"\(table)\" as an option; use ALTER TABLE with ADD CHECK, which validates the rows"
            )
        }
        return next
    }

    /// The options after a change of columns. Throws if the retention column is dropped, or no longer holds times, or if a
    /// constraint can't follow.
    ///
    /// - Parameter sources: for each new column, the position of the old one that it continues.
    func following(
        sources: [Int?], from old: ArrowSchema, to new: ArrowSchema, table: String
    ) throws(DatabaseError) -> TableOptions {
        if declaresTypes {
            try TypeDeclarations.check(sources: sources, from: old, to: new, table: table)
        }
        var texts: [Name: String] = Self.replacingConstraints(
            in: self.texts,
            by: try constraints.following(sources: sources, from: old, to: new, table: table))
        func options() throws(DatabaseError) -> TableOptions {
            try TableOptions(
                texts, schema: declaresConstraints ? new.withoutDictionaries : new, table: table,
                declaresConstraints: declaresConstraints, declaresVersions: declaresVersions,
                declaresWatermark: declaresWatermark)
        }
        if let versionColumn {
            guard
                let position = old.index(of: versionColumn).flatMap({ sources.firstIndex(of: $0) }),
                new.fields.indices.contains(position), new.fields[position].canBeVersion
            else {
                throw DatabaseError(
                    .failedPrecondition,
                    "column \"\(versionColumn)\" is the version column of table \"\(table)\", so it can't be dropped and must remain an integer, decimal, timestamp or date; reset the option version_column first"
                )
            }
            texts[.versionColumn] = new.fields[position].name
        }
        if let column = watermark?.column {
            guard let position = old.index(of: column).flatMap({ sources.firstIndex(of: $0) }),
                new.fields.indices.contains(position), case .timestamp = new.fields[position].type
            else {
                throw DatabaseError(
                    .failedPrecondition,
                    "column \"\(column)\" has the watermark of table \"\(table)\", so it can't be dropped and must remain a timestamp; reset the option watermark_column first"
                )
            }
            texts[.watermarkColumn] = new.fields[position].name
        }
        guard let retention else {
            return keepChanges == nil && versionColumn == nil && watermark == nil
                && constraints.isEmpty
                ? self : try options()
        }
        let position = old.index(of: retention.column).flatMap { sources.firstIndex(of: $0) }
        guard let position, new.fields.indices.contains(position),
            new.fields[position].type.isPointInTime
        else {
            throw DatabaseError(
                .failedPrecondition,
                "column \"\(retention.column)\" is the retention column of table \"\(table)\", so it can't be dropped and must remain a timestamp or date; reset the option retention first"
            )
        }
        texts[.retentionColumn] = new.fields[position].name
        return try options()
    }

    /// Throws if a change of columns doesn't fit the options, or if the new schema's metadata asks for other options.
    func check(
        isKeptBy new: ArrowSchema, sources: [Int?], from old: ArrowSchema, table: String
    ) throws(DatabaseError) {
        let next = try following(
            sources: sources, from: old, to: new.withoutDictionaries, table: table)
        for name in Name.allCases {
            guard let text = new.metadata[name.metadataKey], text != next.texts[name],
                text != old.metadata[name.metadataKey]
            else { continue }
            throw Self.refusal(
                table,
                "\(name.rawValue) can't be changed together with the columns; use \"set\" in a separate call of alter_table"
            )
        }
    }

    /// Throws if the version column could never differ between two rows with the same key.
    func check(primaryKey: [String], table: String) throws(DatabaseError) {
        guard let versionColumn, primaryKey.isEmpty || primaryKey.contains(versionColumn) else {
            return
        }
        throw Self.refusal(
            table,
            "version_column requires a primary key that doesn't include \(Self.shown(versionColumn))"
        )
    }

    /// Columns of the table with only the declared types that are in effect.
    func typed(_ schema: ArrowSchema) -> ArrowSchema {
        declaresTypes ? schema : schema.withoutDeclaredTypes
    }

    /// A schema whose metadata has exactly these options.
    func shown(in schema: ArrowSchema) -> ArrowSchema { replacingOptions(in: schema, by: texts) }

    /// A schema without the options' metadata. Files have this schema, so that they don't depend on when they are written.
    func hidden(in schema: ArrowSchema) -> ArrowSchema { replacingOptions(in: schema, by: [:]) }

    private func replacingOptions(in schema: ArrowSchema, by texts: [Name: String]) -> ArrowSchema {
        guard areDeclared else { return schema }
        var metadata = schema.metadata
        for name in Name.allCases
        where texts[name] != metadata[name.metadataKey]
            && (declaresConstraints || !name.isSQLObject)
            && (declaresVersions || name != .versionColumn)
            && (declaresWatermark || !name.isOfWatermark)
        {
            metadata[name.metadataKey] = texts[name]
        }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    private static func timeColumn(
        _ name: String?, _ schema: ArrowSchema, _ table: String
    ) throws(DatabaseError) -> String {
        let field = name.flatMap { schema.index(of: $0) }.map { schema.fields[$0] }
        if let field, field.type.isPointInTime { return field.name }
        let flaw =
            switch (name, field) {
            case (nil, _): "retention requires retention_column"
            case (let name?, nil): "retention_column is \(shown(name)), but there is no such column"
            case (_, let field?): "retention_column \(shown(field.name)) has the type \(field.type)"
            }
        let candidates = schema.fields.filter(\.type.isPointInTime).prefix(5).map { shown($0.name) }
        throw refusal(
            table,
            "\(flaw); specify a timestamp or date column"
                + (candidates.isEmpty
                    ? " (the table has none)" : ", such as \(candidates.joined(separator: " or "))")
        )
    }

    static func refusal(_ table: String, _ flaw: String) -> DatabaseError {
        DatabaseError(.invalidArgument, "table \"\(table)\": the option \(flaw)")
    }

    static func shown(_ text: String) -> String {
        JSONValue.quoted(String(text.unicodeScalars.prefix(64)))
    }
}

/// Options to be set and reset.
package struct OptionChange: Sendable, Equatable {
    package var set: [TableOptions.Name: String] = [:]
    package var reset: [TableOptions.Name] = []
    /// A change that has one sets and resets nothing.
    package private(set) var index: IndexChange?
    /// Whether the table may be a rollup that has retention afterward. It requires `RaftFeatures.viewPlans`.
    var allowsViewRetention: Bool = false
    /// Precedes the options of such a change in the log. Clients can't specify it.
    static let viewRetentionName: String = "view_retention"

    /// Whether it requires `RaftFeatures.sqlObjects`.
    var changesConstraints: Bool {
        index != nil || (Array(set.keys) + reset).contains(where: \.isSQLObject)
    }

    /// Whether it requires `RaftFeatures.largeCommits`.
    var changesVersionColumn: Bool {
        self.set[.versionColumn] != nil || reset.contains(.versionColumn)
    }

    /// Whether it requires `RaftFeatures.watermarks`.
    var changesWatermark: Bool { (Array(set.keys) + reset).contains(where: \.isOfWatermark) }

    /// Whether the table's rows may have to be checked for duplicates.
    var mayAddUnique: Bool {
        self.set[.unique] != nil || index?.kind == .addUnique || index?.kind == .addUniqueIndex
    }

    package init(_ index: IndexChange) { self.index = index }

    /// - Parameter values: names, with or without `marble.`, each with a value, or with nil to reset it.
    /// - Throws: `invalidArgument` for an unknown or repeated name.
    package init(_ values: [(name: String, text: String?)], table: String) throws(DatabaseError) {
        let names = TableOptions.Name.allCases
        for (given, text) in values {
            guard let name = names.first(where: { $0.rawValue == given || $0.metadataKey == given })
            else {
                throw TableOptions.refusal(
                    table,
                    "\(TableOptions.shown(given)) is unknown or can't be changed; the options are \(names.map(\.rawValue).joined(separator: ", "))"
                )
            }
            guard set[name] == nil, !reset.contains(name) else {
                throw TableOptions.refusal(table, "\(name.rawValue) is repeated; specify it once")
            }
            if let text { set[name] = text } else { reset.append(name) }
        }
    }
}

extension ArrowType {
    /// Whether values are timestamps or dates.
    var isPointInTime: Bool {
        switch self {
        case .timestamp, .date32, .date64: true
        default: false
        }
    }
}

extension ArrowField {
    fileprivate var canBeVersion: Bool {
        switch type {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .decimal32,
            .decimal64, .decimal128, .decimal256:
            true
        default: type.isPointInTime
        }
    }
}
