/// A role that a caller has for some of a service's resources.
package struct FlightGrant: Sendable, Hashable {
    /// Selects the resources. The service defines its meaning.
    package var path: [String]
    package var role: FlightRole

    package init(path: [String], role: FlightRole) {
        self.path = path
        self.role = role
    }
}
