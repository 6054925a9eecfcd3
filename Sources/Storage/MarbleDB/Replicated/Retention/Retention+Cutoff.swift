import MarbleArrow
import MarbleStore

extension TableOptions.Retention {
    private static let day: Int64 = 86_400_000_000

    /// The rows that have expired at a time. Nil if the schema lacks the column.
    ///
    /// A row expires only once the whole second or day that its value denotes lies more than the period back.
    func expiry(at time: CommitTime, in schema: ArrowSchema) -> RowExpiry? {
        guard let position = schema.index(of: column) else { return nil }
        let microseconds: Int128 =
            Int128(time.microseconds) - period.attoseconds / 1_000_000_000_000
        func floored(by unit: Int64) -> Int128 {
            let (quotient, rest) = microseconds.quotientAndRemainder(dividingBy: Int128(unit))
            return rest < 0 ? quotient - 1 : quotient
        }
        let type: ArrowType = schema.fields[position].type
        let cutoff: Int128
        switch type {
        case .timestamp(.second, _): cutoff = floored(by: 1_000_000)
        case .timestamp(.millisecond, _): cutoff = floored(by: 1000)
        case .timestamp(.microsecond, _): cutoff = microseconds
        case .timestamp(.nanosecond, _): cutoff = microseconds * 1000
        case .date32: cutoff = floored(by: Self.day)
        case .date64: cutoff = floored(by: Self.day) * Int128(Self.day / 1000)
        default: return nil
        }
        return RowExpiry(column: position, type: type, cutoff: Int64(clamping: cutoff))
    }

    /// The time within which an expired row is guaranteed to be removed.
    var delayMax: Duration { max(.seconds(10), period / 100) }

    /// The time between two expiries, which is well within `delayMax`.
    var expiryInterval: Duration { max(.seconds(3), period / 200) }
}
