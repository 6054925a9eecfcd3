/// What a sink delivers, whatever its destination is.
package struct SinkRequest: Sendable {
    let name: String
    /// As a person wrote it.
    let table: String
    /// Nil for the table's own key.
    let key: [String]?
    let recopies: Bool
    /// Identifies a request for a copy that outlasts the process. The destination stores it with the rows, so no process repeats that copy.
    package var recopyID: String?
    /// Whether the sink continues after the changes committed so far.
    let follows: Bool

    package init(name: String, table: String, key: [String]?, recopies: Bool, follows: Bool) {
        (self.name, self.table, self.key) = (name, table, key)
        (self.recopies, self.follows) = (recopies, follows)
    }
}
