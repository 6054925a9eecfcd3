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

    /// Whether a known expiry after an entry has selected one of some rows, which have the table's columns.
    func select(anyOf rows: ArrowRecordBatch, after index: RaftIndex) -> Bool {
        expiries.contains {
            $0.index > index && $0.expiry.selects(anyOf: rows.columns[$0.expiry.column])
        }
    }
}
