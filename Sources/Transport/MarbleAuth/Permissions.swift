internal import MarbleFlight
internal import NIOCore

/// What a credential permits: a role for the whole cluster, or roles for some schemas and tables.
struct Permissions: Sendable {
    /// With grants, the highest role that one of them may have.
    var role: FlightRole
    /// Nil if the role applies to the whole cluster.
    var grants: [FlightGrant]?

    /// The cluster-wide role of an identity with grants is the lowest, so that a check that ignores grants permits no change.
    func identity(_ name: String, validUntil: NIODeadline? = nil) -> FlightIdentity {
        var identity = FlightIdentity(
            name: name, role: grants == nil ? role : .reader, validUntil: validUntil)
        identity.grants = grants
        return identity
    }

    /// What several entries permit together; nil without entries.
    static func union(_ all: [Permissions]) -> Permissions? {
        guard let highest = all.map(\.role).max() else { return nil }
        let grants: [FlightGrant] = all.flatMap { $0.grants ?? [] }
        guard let everywhere = all.filter({ $0.grants == nil }).map(\.role).max() else {
            return Permissions(role: highest, grants: grants)
        }
        guard grants.contains(where: { $0.role > everywhere }) else {
            return Permissions(role: everywhere)
        }
        return Permissions(
            role: highest, grants: grants + [FlightGrant(path: [], role: everywhere)])
    }
}
