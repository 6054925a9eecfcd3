/// Keeps rows and stored changes beyond their periods, so that an old backup can be read after its restore.
///
/// It is a named position, so it survives restarts, and reaches new members and later backups. Only the leader consults it, when
/// it decides what to propose.
package enum ExpirySuspension {
    package static let positionName: String = "marble.expiry_suspended"
    private static let value: String = "true"

    static var begin: PositionChange {
        PositionChange(name: positionName, expected: nil, value: value)
    }

    package static var end: PositionChange {
        PositionChange(name: positionName, expected: value, value: nil)
    }
}

extension Catalog {
    var isExpirySuspended: Bool { positions[ExpirySuspension.positionName] != nil }
}

extension SharedCatalog {
    /// Whether rows and stored changes are kept beyond their periods.
    package var isExpirySuspended: Bool { withLock { $0.isExpirySuspended } }
}
