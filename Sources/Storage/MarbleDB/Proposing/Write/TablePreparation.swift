import MarbleArrow
package import NIOCore

/// A command that has to be applied before the batches of a stream can be written.
package struct TablePreparation: Sendable {
    /// The proposal. Applied twice it does no more than once.
    package let command: ByteBuffer
    /// Whether it creates the table. Else it adds columns, or gives a type to columns that had no value so far.
    package let createsTable: Bool

    static func create(_ definition: TableDefinition) -> TablePreparation {
        TablePreparation(
            command: CommandEncoder.createTable(definition, ifNotExists: true), createsTable: true)
    }

    static func add(_ columns: [ArrowField], to table: Table) -> TablePreparation {
        TablePreparation(
            command: CommandEncoder.alterTable(
                id: table.writeID,
                schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(ArrowSchema(columns))),
                as: .addColumns), createsTable: false)
    }

    static func alter(_ table: Table, _ definition: TableDefinition) -> TablePreparation {
        TablePreparation(
            command: CommandEncoder.alterTable(
                id: table.writeID, schemaMessage: definition.schemaMessage),
            createsTable: false)
    }
}
