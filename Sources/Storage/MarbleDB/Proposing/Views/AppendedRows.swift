import MarbleArrow
import MarbleRaft
import MarbleStore

/// A large range of a journal that only adds rows. A refresh reads it in place, instead of copying it into `WeightedRows`.
package struct AppendedRows: Sendable {
    /// Selects the range's rows from `state`, in SQL; nil if `state` has no other rows.
    package let condition: String?
    /// The names in `state` of the used columns, and then of the commit time, which may be missing unless a view freezes.
    package let columns: [String]
    /// Whether the range gains from several threads.
    package let isLarge: Bool
    private let schema: ArrowSchema
    /// The segment, or the source itself for a range of the tail.
    var capture: TableCapture
    /// The positions of the range's rows in the source; nil for a segment.
    private var tailRows: Range<Int>?

    /// Copying less takes no longer than testing the journal's chunks.
    private static let byteCountMin: Int = 4 << 20

    /// Nil unless the range is large, is in the tail or in one segment on this node, and removes no row.
    init?(
        of source: MaterializedView.Source, after start: RaftIndex, through snapshot: DatabaseState,
        in database: Database
    ) throws(DatabaseError) {
        let (table, catalog): (Table, Catalog) = (
            try snapshot.captured(source.table).table, database.catalog.current
        )
        guard let journal = catalog.journal(of: source.table, asOf: snapshot.index),
            journal.openSegment.begin <= start,
            journal.byteCount(after: start) >= Self.byteCountMin,
            let segment = catalog.byID[journal.openSegment.tableID]
        else { return nil }
        isLarge = journal.byteCount(after: start) >= 8 * Self.byteCountMin
        let appends = journal.tail.appends(after: start, through: snapshot.index)
        if let first = appends.first, let last = appends.last {
            guard journal.tail.storedIndex <= start, journal.reachesBack(toView: start),
                table.failure == nil, !catalog.needsCommitTimes(of: source.table)
            else { return nil }
            capture = try snapshot.captured(source.table).capture
            tailRows = first.rows.lowerBound..<last.rows.upperBound
            schema = ArrowSchema(table.typedSchema.forChanges.fields)
            (columns, condition) = (source.columns, nil)
            return
        }
        capture = segment.store.capture()
        guard segment.failure == nil, capture.resolvePlaceholders() else { return nil }
        // Expiry changes the journal before it removes rows.
        guard capture.shards?.held.contains(false) != true,
            database.catalog.current.journal(of: source.table, asOf: snapshot.index)?.reachesBack(
                toView: start) == true
        else { return nil }
        let positions: [Int] = source.columns.compactMap(
            JournalColumns(ofSegment: segment.schema).table.index(of:))
        guard positions.count == source.columns.count else { return nil }
        schema = table.options.typed(segment.schema)
        columns = (positions.map { JournalColumns.fixedFields.count + $0 } + [JournalColumns.time])
            .map { segment.schema.fields[$0].name }
        let range: String = "\"index\" > \(start) AND \"index\" <= \(snapshot.index)"
        condition = range

        var request: ScanRequest = ScanRequest(table: "journal")
        request.condition =
            "\(range) AND (operation > \(JournalColumns.code(of: .insert)) OR has_previous = true)"
        (request.columns, request.limit, request.isUnordered) = (["operation"], 1, true)
        guard try database.reader.scan(request, of: state(named: request.table)).next() == nil
        else { return nil }
    }

    /// The range's rows as the only table of a state.
    package func state(named name: String) throws(DatabaseError) -> DatabaseState {
        try DatabaseState(tailRows.map(capture.slice) ?? capture, schema: schema, named: name)
    }
}
