/// What a node can do beyond the version of the wire format. Each node says so when it greets another, so
/// that nodes of different releases work together: a feature is used once all members have it.
package struct RaftFeatures: OptionSet, Sendable, Codable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Reads the database's commands of version 2 (`docs/formats/commands.md`).
    package static let commands2 = RaftFeatures(rawValue: 1 << 0)

    /// Fetches the files that a snapshot names (`docs/formats/snapshot.md`).
    package static let stateFiles = RaftFeatures(rawValue: 1 << 1)

    /// Knows the database's commands pin, unpin and compact_table, and takes keys of all types that have an order.
    package static let commands3 = RaftFeatures(rawValue: 1 << 2)

    /// Knows entries of the log that change the members (`docs/formats/raft-wire.md`).
    package static let members = RaftFeatures(rawValue: 1 << 3)

    /// Honors leaders' leases (`RaftCoreConfiguration.honorsLeases`), as its settings say.
    package static let leases = RaftFeatures(rawValue: 1 << 4)

    /// Knows the database's writes on a condition, and its command truncate_table.
    package static let commands4 = RaftFeatures(rawValue: 1 << 5)

    /// Knows the database's commands transaction and redefine_table.
    package static let commands5 = RaftFeatures(rawValue: 1 << 6)

    /// Knows members that are witnesses.
    package static let witnesses = RaftFeatures(rawValue: 1 << 7)

    /// Knows the database's command compact_unkeyed_table, and writes that are tried again after a refusal.
    package static let commands6 = RaftFeatures(rawValue: 1 << 8)

    /// Knows the database's command publish_table, and truncations inside its command transaction.
    package static let tableReplacement = RaftFeatures(rawValue: 1 << 9)

    /// Accepts tickets that name their table's ID.
    package static let ticketTableIDs = RaftFeatures(rawValue: 1 << 16)

    /// What this code can do, whatever the settings say.
    package static let own: RaftFeatures = [
        .commands2, .stateFiles, .commands3, .members, .commands4, .commands5, .witnesses,
        .commands6, .tableReplacement, .ticketTableIDs,
    ]
}
