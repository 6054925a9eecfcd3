/// A caller's authorization level. Each role includes the permissions of the roles before it.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightRole: String, Sendable, Hashable, CaseIterable {
    /// Can read data and query status.
    case reader
    /// Can also write data.
    case writer
    /// Can also remove data and administer the servers.
    case admin
    /// Another server of the same cluster.
    case peer
}

extension FlightRole: Comparable {
    public static func < (left: FlightRole, right: FlightRole) -> Bool { left.rank < right.rank }

    private var rank: Int {
        switch self {
        case .reader: 0
        case .writer: 1
        case .admin: 2
        case .peer: 3
        }
    }
}
