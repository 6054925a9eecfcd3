/// What a node supports beyond the version of the wire format. Each node advertises its features when it greets another, and a
/// feature is used once all members have it, so nodes of different releases work together.
///
/// Replication defines the bits below. The others belong to the state machine (`RaftEvolvingStateMachine.features`).
package struct RaftFeatures: OptionSet, Sendable, Codable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Fetches the files that a snapshot names (`docs/formats/snapshot.md`).
    package static let stateFiles = RaftFeatures(rawValue: 1 << 1)

    /// Knows log entries that change the membership (`docs/formats/raft-wire.md`).
    package static let members = RaftFeatures(rawValue: 1 << 3)

    /// Honors leaders' leases (`RaftCoreConfiguration.honorsLeases`), if its settings enable them.
    package static let leases = RaftFeatures(rawValue: 1 << 4)

    /// Knows members that are witnesses.
    package static let witnesses = RaftFeatures(rawValue: 1 << 7)
    /// Hosts shards, and knows entries that link to them (`docs/formats/shards.md`).
    package static let shards = RaftFeatures(rawValue: 1 << 10)
    /// Knows shards that are on some of the nodes only.
    package static let placement = RaftFeatures(rawValue: 1 << 11)

    /// The features of replication that don't depend on a setting.
    package static let replication: RaftFeatures = [
        .stateFiles, .members, .witnesses, .shards, .placement,
    ]
}
