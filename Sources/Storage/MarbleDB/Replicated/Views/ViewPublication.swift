import MarbleArrow
import MarbleRaft
import MarbleStore

/// Gives a built materialized view the table with its name.
struct ViewPublication {
    let definitions: CatalogStateMachine
    let journals: JournalStateMachine
    let index: RaftIndex

    private var catalog: SharedCatalog { definitions.catalog }

    func publish(_ view: MaterializedView, isFollowed: Bool) throws(DatabaseError) {
        let staged = try catalog.find(view.stagingTable)
        let old = isFollowed ? catalog.current.byName[view.name] : nil
        if let old, catalog.isInheritingTable(view) { return try keep(old, insteadOf: staged) }
        let command = PublishTableCommand(
            tableID: staged.writeID, name: view.name, isReplacing: true)
        let earlier = journals.earlier(than: .publishTable(command))
        // No client receives the row count.
        _ = try definitions.publish(command, at: index) { _ in 0 }
        journals.follow(.publishTable(command), at: index, since: earlier)
        change(.addIndex, old?.options.indexes.filter { !$0.isForViewRows } ?? [], of: staged)
    }

    /// The next refresh replaces the old table's rows, which its subscribers and readers receive like any other build.
    private func keep(_ old: Table, insteadOf staged: Table) throws(DatabaseError) {
        let names = TableOptions.Name.allCases.filter {
            !$0.isSQLObject && old.options.texts[$0] != staged.options.texts[$0]
        }
        if !names.isEmpty {
            let options = try OptionChange(
                names.map { ($0.rawValue, staged.options.texts[$0]) }, table: old.name)
            let command = Command.setOptions(tableID: old.writeID, options)
            journals.writer.closeTail(of: old)
            let earlier = journals.earlier(than: command)
            try definitions.setOptions(options, ofTable: old.writeID, verdict: nil)
            journals.follow(command, at: index, since: earlier)
        }
        try definitions.drop(staged.name)
        let own = old.options.indexes.filter(\.isForViewRows)
        guard own.map(\.columns) != staged.options.indexes.map(\.columns) else { return }
        change(.dropIndex, own, of: old)
        change(.addIndex, staged.options.indexes, of: old)
    }

    private func change(_ kind: IndexChange.Kind, _ indexes: [TableIndex], of table: Table) {
        for index in indexes {
            // An index goes with a column that is gone, or whose new type has no order.
            try? definitions.setOptions(
                OptionChange(IndexChange(kind, index)), ofTable: table.writeID, verdict: nil)
        }
    }
}

extension SharedCatalog {
    /// Whether the publication of a view gives it its predecessor's table, instead of its staging table.
    package func isInheritingTable(_ view: MaterializedView) -> Bool {
        let catalog = current
        guard let old = catalog.byName[view.name], let staged = catalog.byName[view.stagingTable]
        else { return false }
        return view.succession?.keepsTable == true
            && view.succession?.predecessor == catalog.views.owner(of: view.name)?.id
            && old.typedSchema.fields.elementsEqual(staged.typedSchema.fields) {
                $0.name == $1.name && TypeWidening.isSame($0, $1)
            }
            && (old.partitioning == nil) == (staged.partitioning == nil)
            && old.partitioning?.rowHash == staged.partitioning?.rowHash
    }
}

extension TableIndex {
    /// Begins the name of an index by which a view's refreshes find its own rows.
    package static let viewRowsPrefix: String = "marble_rows_"

    fileprivate var isForViewRows: Bool { name.utf8.starts(with: Self.viewRowsPrefix.utf8) }
}
