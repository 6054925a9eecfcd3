public import MarbleRaft
public import NIOCore

/// What a log entry is for.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum RaftEntryKind: UInt8, Sendable {
    /// A new leader's empty entry (Raft paper §8) or, with a payload, a membership change. It is
    /// never passed to state machines.
    case noop = 0
    /// A proposal's bytes for the state machine.
    case command = 1
}

/// One record of a group's log: (index, term, kind, payload).
public struct RaftEntry: Sendable, Equatable {
    /// The entry's position in the log, starting at 1.
    public var index: RaftIndex
    /// The term of the leader that appended the entry.
    public var term: RaftTerm
    /// The entry's kind.
    public var kind: RaftEntryKind
    /// A command that earlier releases don't know (`RaftEvolvingStateMachine`).
    package var isIncompatible = false
    /// A command that even the releases which accept `isIncompatible` don't know.
    package var isExtended = false
    /// A command that requires `RaftFeatures.placement`.
    package var needsPlacement = false
    /// A command that only those releases may see which stop at unknown commands.
    package var needsStrictReader: Bool = false
    /// The payload ends with `RaftLinks`. The driver resolves them before the state machine receives the entry.
    package var hasLinks = false
    /// The payloads of the shard entries that the entry links to, once they are resolved.
    package var attachments: [ByteBuffer] = []
    /// The proposed bytes, unchanged; empty for a no-op.
    public var payload: ByteBuffer

    /// Creates an entry.
    public init(index: RaftIndex, term: RaftTerm, kind: RaftEntryKind, payload: ByteBuffer) {
        self.index = index
        self.term = term
        self.kind = kind
        self.payload = payload
    }
}

/// How entries are marked in the log and between nodes. Releases refuse a log and a message with a mark that they don't
/// know, instead of passing over what the entry says.
extension RaftEntry {
    private static let membersCode: UInt8 = 2
    private static let incompatibleCommandCode: UInt8 = 3
    private static let extendedCommandCode: UInt8 = 4
    private static let linksCode: UInt8 = 5
    private static let placementCommandCode: UInt8 = 6
    private static let strictCommandCode: UInt8 = 7

    package var kindCode: UInt8 {
        if hasMembers { return Self.membersCode }
        if hasLinks { return Self.linksCode }
        if needsStrictReader { return Self.strictCommandCode }
        if needsPlacement { return Self.placementCommandCode }
        if isExtended { return Self.extendedCommandCode }
        return isIncompatible ? Self.incompatibleCommandCode : kind.rawValue
    }

    /// An entry as it was marked; nil if the mark is unknown.
    package init?(index: RaftIndex, term: RaftTerm, kindCode: UInt8, payload: ByteBuffer) {
        let kind: RaftEntryKind? =
            switch kindCode {
            case Self.membersCode: .noop
            case Self.incompatibleCommandCode, Self.extendedCommandCode, Self.linksCode,
                Self.placementCommandCode, Self.strictCommandCode:
                .command
            default: RaftEntryKind(rawValue: kindCode)
            }
        guard let kind else { return nil }
        self.init(index: index, term: term, kind: kind, payload: payload)
        isIncompatible = kindCode == Self.incompatibleCommandCode
        isExtended = kindCode == Self.extendedCommandCode
        hasLinks = kindCode == Self.linksCode
        needsPlacement = kindCode == Self.placementCommandCode
        needsStrictReader = kindCode == Self.strictCommandCode
    }

    /// The size of the payload and the attachments.
    package var byteCount: Int {
        attachments.reduce(payload.readableBytes) { $0 + $1.readableBytes }
    }

    /// Whether the entry says who belongs to the group.
    var hasMembers: Bool { kind == .noop && payload.readableBytes > 0 }
}
