package import MarbleFlight

/// The `app_metadata` of a batch that is written exactly once.
package struct BatchOptions {
    private let session: String
    private let sequence: any Encodable
    /// Nil for the node's default, which is an upsert.
    var operation: MarbleDatabase.Operation?
    var unchangedSince: UInt64?

    package init(session: String, sequence: some BinaryInteger & Encodable) {
        self.session = session
        self.sequence = sequence
    }

    package func text() throws(FlightError) -> String {
        var members: [String: any Encodable] = ["session": session, "sequence": sequence]
        members["operation"] = operation?.rawValue
        members["unchanged_since"] = unchangedSince
        return try JSONText.object(members)
    }
}
