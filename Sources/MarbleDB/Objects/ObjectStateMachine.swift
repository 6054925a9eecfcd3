import MarbleRaft
import MarbleReplication

/// Applies the commands that define, rename and drop catalog objects.
struct ObjectStateMachine: Sendable {
    let catalog: SharedCatalog
    let definitions: CatalogStateMachine
    let journals: JournalStateMachine
    let storage: TableStorage

    func apply(_ change: ObjectChange, _ entry: RaftEntry) throws(DatabaseError) {
        let plan = try ObjectPlan(change, in: catalog.current)
        for name in plan.droppedTables {
            // Keeping the earlier catalog costs a copy of it.
            let earlier: Catalog? = catalog.withLock { $0.journals.isEmpty ? nil : $0 }
            _ = try definitions.drop(name, entry)
            if let earlier {
                journals.follow(.dropTable(name: name), at: entry.index, since: earlier)
            }
        }
        if !plan.droppedTables.isEmpty { storage.distribution.noteCopies(in: catalog.current) }
        catalog.withLock { catalog in
            for object in plan.removed { catalog.objects.remove(object) }
            if let object = plan.added { catalog.objects.add(object) }
        }
    }
}
