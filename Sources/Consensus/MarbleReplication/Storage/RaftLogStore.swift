public import MarbleRaft

/// The durable state of a group that a store recovered when it was opened.
public struct RaftLogRecovery: Sendable, Equatable {
    /// The latest persisted term.
    public var term: RaftTerm
    /// The node that this node voted for in that term.
    public var votedFor: RaftNodeID?
    /// The index through which the log is compacted; that entry's term was `baseTerm`. Both are 0
    /// if the log has never been compacted.
    public var baseIndex: RaftIndex
    /// The term of the entry at `baseIndex`.
    public var baseTerm: RaftTerm
    /// The run-length encoded terms of the entries after the base, in ascending order.
    public var termRuns: [RaftTermRun]
    /// The index of the last entry, or `baseIndex` if the log is empty.
    public var lastIndex: RaftIndex

    /// Creates a recovered state for a custom store. The defaults describe an empty log.
    public init(
        term: RaftTerm = 0, votedFor: RaftNodeID? = nil, baseIndex: RaftIndex = 0,
        baseTerm: RaftTerm = 0, termRuns: [RaftTermRun] = [], lastIndex: RaftIndex = 0
    ) {
        self.term = term
        self.votedFor = votedFor
        self.baseIndex = baseIndex
        self.baseTerm = baseTerm
        self.termRuns = termRuns
        self.lastIndex = lastIndex
    }

    /// The term of the entry at `index`, or of the base; nil outside the log.
    public func term(at index: RaftIndex) -> RaftTerm? {
        if index == baseIndex { return baseTerm }
        guard index > baseIndex, index <= lastIndex else { return nil }
        return termRuns.last { $0.firstIndex <= index }?.term
    }
}

/// Storage for the logs, terms and votes of a node's Raft groups.
///
/// All methods block and are called from one thread at a time. Changes become durable in order, and
/// all are durable once `sync` returns; before that, a crash may lose any suffix of them. After
/// `sync` throws, the store accepts no further changes.
public protocol RaftLogStore: AnyObject, Sendable {
    /// Returns a group's persisted state. An unknown group has an empty log, term 0 and no vote.
    func recovery(group: RaftGroupID) throws(RaftError) -> RaftLogRecovery
    /// Stores the group's current term and vote.
    func setHardState(group: RaftGroupID, _ state: RaftHardState) throws(RaftError)
    /// Appends entries; the first one's index must be the log's last + 1.
    func append(group: RaftGroupID, _ entries: [RaftEntry]) throws(RaftError)
    /// Removes the entries from `index` on, if there are any.
    func truncateSuffix(group: RaftGroupID, from index: RaftIndex) throws(RaftError)
    /// Discards the entries through `index`, which a durable snapshot covers. If `index` is past
    /// the last entry, or the entry at that index has a different term, the log is reset to an
    /// empty log that continues after it.
    func compactPrefix(group: RaftGroupID, through index: RaftIndex, term: RaftTerm)
        throws(RaftError)
    /// Makes all changes durable.
    ///
    /// - Throws: code `.noSpace` when the disk is full: nothing is lost, and `sync` may be called
    ///   again. (`append` may throw it too; entries before the one that didn't fit are kept.)
    func sync() throws(RaftError)
    /// Whether so little space is left that the node should refuse proposals.
    var isSpaceLow: Bool { get }
    /// Retries reserving the disk space that the store lacks.
    func reserveSpace() throws(RaftError)
    /// Whether the next `sync` needs only a small write and a single disk flush, which takes a
    /// fraction of a millisecond on a fast disk.
    var isSyncShort: Bool { get }
    /// Makes everything durable and closes the store.
    func close() throws(RaftError)
    /// Reads the entries `first...last` in order. Returns at least one entry, and stops once the
    /// payloads reach `byteCountMax` bytes.
    func entries(
        group: RaftGroupID, from first: RaftIndex, through last: RaftIndex, byteCountMax: Int
    ) throws(RaftError) -> [RaftEntry]
}

extension RaftLogStore {
    /// The default implementation, which returns false.
    public var isSpaceLow: Bool { false }
    /// Does nothing.
    public func reserveSpace() throws(RaftError) {}
    /// The default implementation, which returns false.
    public var isSyncShort: Bool { false }
    /// Does nothing.
    public func close() throws(RaftError) {}
}

/// The ID of a Raft group. A node hosts many groups, each with its own log and leader.
public typealias RaftGroupID = UInt64
