package import MarbleArrow
package import MarbleRaft
package import NIOCore

/// A request that the leader turns into a command as it is: a change of a whole table or of a catalog object, an atomic write of
/// several tables, or a pin.
package enum CatalogChange: Sendable {
    /// Without `primaryKey`, the schema's metadata specifies the key.
    case create(table: String, schemaMessage: ByteBuffer, primaryKey: [String]?)
    case object(ObjectChange)
    case drop(table: String)
    case truncate(table: String)
    case compact(table: String)
    case rename(table: String, to: String)
    /// `by` is a value of the option `marble.partition_by`.
    case partition(table: String, by: String)
    /// An option without a text is reset.
    case options(table: String, [(name: String, text: String?)])
    case index(table: String, IndexChange)
    /// See `CommandBuilder.redefineTableCommand`.
    case columns(
        table: String, schemaMessage: ByteBuffer, renamed: [String: String],
        defaults: ArrowRecordBatch?,
        unchangedSince: RaftIndex?)
    /// `tables` are those that must be unchanged; nil for the written ones.
    case write(
        [TableWrite], unchangedSince: RaftIndex?, tables: [String]?,
        extras: WriteExtras = WriteExtras())
    /// `owner` is a caller that may release only its own pins.
    case pin(seconds: Int64, extending: RaftIndex?, purpose: PinPurpose, owner: String? = nil)
    /// With `read`, an endpoint of a flight has been served, and the pin is released after the last one.
    case unpin(
        index: RaftIndex, purpose: PinPurpose, owner: String? = nil, read: ScanRequest? = nil)

    package static func create(table: String, schema: ArrowSchema, primaryKey: [String])
        -> CatalogChange
    {
        .create(
            table: table,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeEncapsulatedSchema(schema)),
            primaryKey: primaryKey)
    }

    /// - Parameter writeID: identifies the columns from which `schema` was derived.
    package static func alter(
        table: String, schema: ArrowSchema, renamed: [String: String], defaults: ArrowRecordBatch?,
        writeID: UInt64?
    ) -> CatalogChange {
        .columns(
            table: table,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeEncapsulatedSchema(schema)),
            renamed: renamed, defaults: defaults,
            unchangedSince: writeID)
    }

    /// Validates the change against the current definitions, and encodes it. The last command determines the outcome.
    package func commands(_ builder: CommandBuilder) throws(DatabaseError) -> [ByteBuffer] {
        switch self {
        case .create(let table, let schema, let primaryKey):
            [
                try builder.createTableCommand(
                    name: table, schemaMessage: schema, primaryKey: primaryKey)
            ]
        case .object(let change): [try builder.objectCommand(change)]
        case .drop(let table): [try builder.dropTableCommand(name: table)]
        case .truncate(let table): [try builder.truncateTableCommand(name: table)]
        case .compact(let table): [try builder.compactTableCommand(name: table)]
        case .rename(let table, let name): try builder.renameCommands(name: table, to: name)
        case .partition(let table, let key):
            [try builder.partitionTableCommand(name: table, partitionBy: key)]
        case .options(let table, let values):
            [try builder.setOptionsCommand(name: table, OptionChange(values, table: table)).command]
        case .index(let table, let change):
            [try builder.setOptionsCommand(name: table, OptionChange(change)).command]
        case .columns(let table, let schema, let renamed, let defaults, let index):
            [
                try builder.redefineTableCommand(
                    name: table, schemaMessage: schema, renamed: renamed, defaults: defaults,
                    columnsUnchangedSince: index)
            ]
        case .write(let writes, let index, let tables, let extras):
            [
                try builder.transactionCommand(
                    writes, unchangedSince: index,
                    tables: tables ?? Set(writes.map(\.table) + extras.truncated).sorted(),
                    extras: extras)
            ]
        case .pin(let seconds, let index, let purpose, _):
            [
                try builder.pinCommand(
                    for: .seconds(min(seconds, Int64(UInt32.max))), extending: index,
                    purpose: purpose)
            ]
        case .unpin(let index, let purpose, _, _):
            [try builder.unpinCommand(index: index, purpose: purpose)]
        }
    }
}

/// What an atomic write does besides writing rows.
package struct WriteExtras: Sendable {
    /// For error messages.
    package static let name: String = "a write with positions or truncations"

    /// The tables that are emptied before the writes.
    package var truncated: [String] = []
    package var positions: [PositionChange] = []
    /// The leader sets these; see `CommandBuilder.entries`.
    package var spareIndexes: [RaftIndex] = []

    package init() {}

    package var isEmpty: Bool { truncated.isEmpty && positions.isEmpty }
}
