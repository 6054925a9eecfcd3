import MarbleArrow
import MarbleRaft
import MarbleStore

/// The cut-offs of a table's expiries. They outlast the change history, so that a long transaction can be tested against them.
struct ExpiryCutoffs: Sendable {
    /// All expiries after this entry are known.
    let begin: RaftIndex
    /// An expiry replaces the earlier ones that it includes, so there is usually only one.
    private var expiries: [(index: RaftIndex, expiry: RowExpiry)] = []

    init(after begin: RaftIndex) { self.begin = begin }

    mutating func add(_ expiry: RowExpiry, at index: RaftIndex) {
        expiries.removeAll {
            $0.expiry.column == expiry.column && $0.expiry.cutoff <= expiry.cutoff
        }
        expiries.append((index, expiry))
    }

    /// The entry of the last known expiry; 0 if there is none.
    var lastIndex: RaftIndex { expiries.last?.index ?? 0 }

    /// Of the rows that existed at an entry, these select those that have expired since.
    func expiries(after index: RaftIndex) -> [RowExpiry] {
        expiries.filter { $0.index > index }.map(\.expiry)
    }

    /// Whether a known expiry after an entry has selected one of some rows, which have the table's columns.
    func select(anyOf rows: ArrowRecordBatch, after index: RaftIndex) -> Bool {
        expiries(after: index).contains { $0.selects(anyOf: rows.columns[$0.column]) }
    }
}
