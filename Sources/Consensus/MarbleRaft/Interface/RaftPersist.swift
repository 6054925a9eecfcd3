/// Writes that must become durable atomically, in this order: truncation, append, hard state. The
/// driver executes persists in the order of their sequence numbers.
public struct RaftPersist: Equatable, Sendable {
    /// An increasing sequence number, which the driver passes to
    /// `RaftCore.persisted(sequence:through:now:)`.
    public var sequence: UInt64
    /// The first entry to remove from the end of the log.
    public var truncateFrom: RaftIndex?
    /// The entries to write, which directly follow the remaining log.
    public var append: ClosedRange<RaftIndex>?
    /// Term and vote, when they changed.
    public var hardState: RaftHardState?

    /// Creates a persist.
    public init(
        sequence: UInt64,
        truncateFrom: RaftIndex? = nil,
        append: ClosedRange<RaftIndex>? = nil,
        hardState: RaftHardState? = nil
    ) {
        self.sequence = sequence
        self.truncateFrom = truncateFrom
        self.append = append
        self.hardState = hardState
    }
}
