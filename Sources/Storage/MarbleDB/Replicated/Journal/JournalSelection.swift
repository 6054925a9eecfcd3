import MarbleArrow
import MarbleStore

/// The columns that a journal records while only views read it (`docs/formats/change-journal.md`). The others are null.
///
/// It depends only on the catalog, so all replicas agree. A view that needs further columns begins with a build.
package struct JournalSelection: Sendable {
    /// A table without a key also records so many of its first columns, by which an error describes a bad row.
    package static let keylessColumnCount: Int = 8

    /// The positions of the columns that are recorded of a written row.
    let written: Set<Int>
    /// The same for a replaced row, ascending. Each one costs a lookup in the table's files.
    let previous: [Int]
    /// Null rows with the `previous` columns.
    let blank: ArrowRecordBatch

    /// Nil if the journal must record all columns.
    ///
    /// - Parameter blank: null rows with the table's columns.
    init?(of table: Table, in catalog: Catalog, blank: ArrowRecordBatch) {
        guard let used = Self.usedColumns(of: table, in: catalog) else { return nil }
        let fields = table.schema.fields
        // Any time can become the retention column, whose values expiry seeks in the backlog.
        let times = fields.indices.filter { fields[$0].type.canExpire }
        let identifying =
            table.isKeyed
            ? table.keyPositions : Array(fields.indices.prefix(Self.keylessColumnCount))
        written = Set(used + times + identifying)
        let cheapest = fields.firstIndex { $0.type.byteWidth != nil } ?? 0
        previous = used.isEmpty ? [cheapest] : used
        self.blank = blank.select(previous)
        if (table.isKeyed ? previous.count : written.count) == fields.count { return nil }
    }

    /// The ascending positions of the columns that views use; nil if another reader needs all.
    static func usedColumns(of table: Table, in catalog: Catalog) -> [Int]? {
        guard table.options.keepChanges == nil, !catalog.holds.isHeld(table.name),
            catalog.views.owner(of: table.name) == nil
        else { return nil }
        let sources = catalog.views.consumers(of: table.name).flatMap(\.sources)
        let names = sources.filter { $0.table == table.name }.flatMap(\.columns)
        let used = names.compactMap(table.schema.index(of:))
        return used.count == names.count ? Set(used).sorted() : nil
    }
}

extension ArrowType {
    fileprivate var canExpire: Bool {
        switch self {
        case .timestamp, .date32, .date64: true
        default: false
        }
    }
}
