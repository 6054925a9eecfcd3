package import NIOCore

/// A state machine that has learned commands since its first release.
///
/// An earlier release that finds such a command in its log, as after a downgrade, would refuse it and go on with another
/// state than the other members. So these commands are marked, and it refuses the log.
package protocol RaftEvolvingStateMachine: RaftStateMachine {
    /// The features that the node advertises for it.
    static var features: RaftFeatures { get }
    /// What this release doesn't understand of a command, which would stop its nodes; nil if it may be proposed.
    static func flaw(of command: ByteBuffer) -> String?
    /// Whether there are releases that don't know a command.
    static func isIncompatible(_ command: ByteBuffer) -> Bool
    /// Whether there are releases that accept incompatible commands, but don't know this one.
    static func isExtended(_ command: ByteBuffer) -> Bool
}
