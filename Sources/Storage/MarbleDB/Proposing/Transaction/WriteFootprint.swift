import MarbleArrow
import MarbleArrowNIO
import NIOCore
import Synchronization

/// What proposed commands will change once they are applied.
struct WriteFootprint: Sendable {
    /// The rows of a write. They are decoded only if a read set involves their table.
    final class Rows: Sendable {
        let table: Table
        private let command: WriteCommand
        private let decoded = Mutex<ArrowRecordBatch?>(nil)

        init(_ command: WriteCommand, of table: Table) {
            self.command = command
            self.table = table
        }

        var isDelete: Bool { command.operation == .delete }

        var keyHashes: [UInt64]? {
            guard command.tableID == table.writeID,
                let rows = command.layout.initialColumns.isEmpty ? batch : try? table.batch(command)
            else { return nil }
            return table.keyHashes(of: rows, command.operation, layout: command.layout)
        }

        /// Nil if the rows can't be decoded.
        var batch: ArrowRecordBatch? {
            decoded.withLock { decoded in
                if decoded == nil {
                    decoded = try? table.batch(command)
                    // With its defaults, a merge can have all columns, and must not pass for whole rows.
                    if let rows = decoded, !command.layout.initialColumns.isEmpty {
                        decoded = rows.select(
                            table.sortedKeySchema.fields.compactMap {
                                rows.schema.index(of: $0.name)
                            })
                    }
                }
                return decoded
            }
        }
    }

    /// Tables are identified by `Table.id`, which a rename doesn't change.
    enum Effect: Sendable {
        case rows(Rows)
        /// The last part of a large batch, which also publishes the rows of earlier entries, or a batch whose rows are in shards.
        case unknownRows(tableID: UInt64)
        case expiry(tableID: UInt64)
        /// Rows are deleted from a table without a key. It accompanies the effect of those rows.
        case removal(tableID: UInt64)
        /// The table is altered, renamed or truncated, or gets other options.
        case definition(tableID: UInt64)
        /// The table with this name is dropped or replaced.
        case name(String)
        /// The tables of a schema or session are dropped.
        case names(NamePrefix)
    }

    private(set) var effects: [Effect] = []

    /// Nil unless it changes only rows, and all are at hand.
    var keyHashes: [UInt64]? {
        var hashes: [UInt64] = []
        for effect in effects {
            guard case .rows(let rows) = effect, let own = rows.keyHashes else { return nil }
            hashes += own
        }
        return hashes
    }

    /// A command that can't be decoded, or whose table is gone, will be refused and has no effect.
    init(_ payloads: [ByteBuffer], in catalog: Catalog) {
        for payload in payloads.lazy.map(Verdict.command(in:)) {
            if let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)), prefix.hasPieces {
                let table = catalog.byID[prefix.tableID]
                if let table { effects.append(.unknownRows(tableID: table.id)) }
                continue
            }
            guard let command = try? CommandDecoder.decode(payload) else { continue }
            // A single write needs no array.
            if case .write(let write) = command {
                add(write, catalog)
            } else {
                add(command, catalog)
            }
        }
    }

    private mutating func add(_ command: Command, _ catalog: Catalog) {
        let (operation, id, name) = command.head
        switch operation.traits.footprint {
        case .nothing, .creation, .shards: break
        case .rows:
            for truncation in command.transaction?.truncations ?? [] {
                add(definitionOf: truncation.tableID, catalog)
            }
            for write in command.writes { add(write, catalog) }
            for staged in command.transaction?.staged ?? [] {
                guard let table = catalog.byID[staged.tableID] else { continue }
                effects.append(.unknownRows(tableID: table.id))
                if !table.isKeyed, staged.deletedCount > 0 {
                    effects.append(.removal(tableID: table.id))
                }
            }
        case .expiry:
            if let id, let table = catalog.byID[id] { effects.append(.expiry(tableID: table.id)) }
        case .definition: if let id { add(definitionOf: id, catalog) }
        case .name: if let name { effects.append(.name(name)) }
        case .contents:
            if case .changeObject(let change, _, _) = command, let prefix = change.droppedContents {
                effects.append(.names(prefix))
            }
        }
    }

    private mutating func add(_ write: WriteCommand, _ catalog: Catalog) {
        guard let table = catalog.byID[write.tableID] else { return }
        if table.isRemoval(write.operation) { effects.append(.removal(tableID: table.id)) }
        switch write.part?.role {
        case nil where write.isParked: effects.append(.unknownRows(tableID: table.id))
        case nil: effects.append(.rows(Rows(write, of: table)))
        case .last: effects.append(.unknownRows(tableID: table.id))
        case .goesOn: break
        }
    }

    private mutating func add(definitionOf writeID: UInt64, _ catalog: Catalog) {
        if let table = catalog.byID[writeID] { effects.append(.definition(tableID: table.id)) }
    }
}

extension WriteFootprint.Effect {
    var tableID: UInt64? {
        switch self {
        case .rows(let rows): rows.table.id
        case .unknownRows(let id), .expiry(let id), .removal(let id), .definition(let id): id
        case .name, .names: nil
        }
    }

    var isRedefinition: Bool {
        switch self {
        case .name, .names, .definition: true
        case .rows, .unknownRows, .expiry, .removal: false
        }
    }

    func redefines(_ table: Table) -> Bool {
        switch self {
        case .name(let name): name == table.name
        case .names(let prefix): prefix.contains(table.name)
        case .definition(let id): id == table.id
        case .rows, .unknownRows, .expiry, .removal: false
        }
    }
}
