import MarbleArrow
import MarbleQuery
import MarbleRaft

/// Updates the foreign keys and sequence counters after a command has changed or dropped what they belong to.
struct DependentObjects {
    /// The table before the command.
    private var table: Table?
    private var redefinition: RedefineTableCommand?
    private var mayDropSequences: Bool = false

    /// Nil for a command that can't affect them.
    init?(before command: Command, in catalog: SharedCatalog) {
        switch command {
        case .dropTable(let name): table = catalog.current.byName[name]
        case .publishTable(let command): table = catalog.current.byName[command.name]
        case .redefineTable(let command), .changeColumns(let command):
            (table, redefinition) = (catalog.current.byID[command.tableID], command)
        case .changeObject(let change, _, _):
            mayDropSequences = change.subject.kind == .sequence || change.droppedContents != nil
        case .setOptions: break
        default: return nil
        }
        if table?.schema.fields.contains(where: { $0.identity != nil }) == true {
            mayDropSequences = true
        }
    }

    /// The command has succeeded.
    func follow(in catalog: inout Catalog, at index: RaftIndex) {
        if let table, let redefinition, let successor = catalog.byName[redefinition.name] {
            ForeignKeyRules.follow(
                table, to: successor, sources: redefinition.sources, in: &catalog)
        }
        ForeignKeyRules.prune(&catalog)
        if mayDropSequences {
            catalog.positions.apply(SequenceCounter.removalOfUnused(in: catalog), at: index)
        }
    }
}
