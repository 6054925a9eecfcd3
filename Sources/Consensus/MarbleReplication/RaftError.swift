internal import MarbleEnvironment

/// An error from a Raft group, its log, or its transport.
public struct RaftError: Error, Sendable, CustomStringConvertible {
    /// The kind of error, for programmatic handling.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Code: String, Sendable {
        /// This node isn't the leader. `leader` identifies the leader, if it is known.
        case notLeader
        /// Leadership was lost before the outcome was known: the proposal may or may not take effect.
        case outcomeUnknown
        /// The proposal was overwritten by another leader's entry: it took no effect.
        case superseded
        /// No leader, or no quorum, could be reached in time.
        case unavailable
        /// Too many requests are pending. Retry later.
        case overloaded
        /// The proposal exceeds the maximum entry size.
        case tooLarge
        /// The server is shutting down, or isn't running.
        case stopped
        /// A configuration value is unusable; the message names the field.
        case invalidConfiguration
        /// The data directory belongs to another cluster or another node.
        case foreignData
        /// The disk is full. No data is lost, and writes resume once space is available.
        case noSpace
        /// The disk failed, or the stored data is corrupt.
        case storage
        /// A peer was unreachable or rejected the request.
        case transport
        /// Data from a peer or a file is malformed.
        case malformed
    }

    /// The kind of error.
    public var code: Code
    /// A description of what failed and how to resolve it.
    public var message: String
    /// The leader's endpoint, for `.notLeader`, where it is known.
    public var leader: String?
    /// The underlying error, if any.
    public var cause: (any Error)?
    /// What of the data directory is damaged or missing, where that is the error. The message then doesn't say what to do,
    /// which depends on whether there are other members.
    package var damage: Damage?
    /// Whether the node has stopped for damage that its next start repairs from other nodes.
    package var isRepairedByRestart: Bool = false

    /// A part of a node's data directory.
    package enum Damage: Sendable {
        case log, snapshot, identity
        /// No snapshot has the entries before the log.
        case missingSnapshot
        /// The state machine's own durable data.
        case state
    }

    /// Creates an error.
    public init(
        _ code: Code, _ message: String, leader: String? = nil, cause: (any Error)? = nil
    ) {
        self.code = code
        self.message = message
        self.leader = leader
        self.cause = cause
    }

    /// What the data directory holds is damaged, or some of it is missing.
    package init(damaged damage: Damage, _ message: String) {
        self.init(.storage, message)
        self.damage = damage
    }

    /// The same error with what helps against damage.
    /// - Parameter hasPeers: whether the cluster has other members, which can fill the node's directory again.
    package func advising(hasPeers: Bool) -> RaftError {
        guard let damage else { return self }
        var advised = self
        advised.damage = nil
        guard !hasPeers else {
            advised.message +=
                DurableRaftLog.isDamage(self)
                ? """
                ; restart this node: its log is then rebuilt from the other nodes, and it \
                regains its vote automatically
                """
                : """
                ; remove this node's data directory, and add the node again: it then \
                receives the data from the other nodes
                """
            return advised
        }
        advised.message +=
            """
            ; the cluster has no other node to recover the data from: create a new \
            cluster from a backup (marble restore)
            """
        if damage == .log || damage == .identity {
            advised.message +=
                """
                , or remove identity.json and log to continue from the newest snapshot, \
                which loses all later writes; keep a copy of the directory
                """
        }
        return advised
    }

    /// Whether a full disk is the cause of an error.
    static func isLackOfSpace(_ error: (any Error)?) -> Bool {
        guard let error = error as? RaftError else {
            return (error as? FileSystemError)?.code == .noSpace
        }
        return error.code == .noSpace || isLackOfSpace(error.cause)
    }

    public var description: String {
        guard let cause else { return "\(code.rawValue): \(message)" }
        return "\(code.rawValue): \(message) (\(cause))"
    }
}
