internal import MarbleFlight

/// Finds the table that a person means by a name, so that a command doesn't create a second table beside it.
package struct TableLookup {
    private let calls: any DatabaseCalls

    /// Creates a lookup that uses these calls.
    package init(_ calls: any DatabaseCalls) { self.calls = calls }

    /// The stored name of the table that has exactly this name, or else of the one that SQL finds; nil if there is none.
    ///
    /// - Throws: `FlightError` if the name is ambiguous or a call fails.
    package func existingName(for text: String) async throws -> String? {
        do throws(FlightError) {
            _ = try await calls.schema(of: text)
            return text
        } catch {
            // Grants for a table don't cover all other spellings of its name.
            guard error.code == .notFound || error.code == .permissionDenied else { throw error }
        }
        let names: [String] = try await calls.tables().map(\.name)
        let matches = SQLTableName(text).matches(among: names)
        guard matches.count > 1 else { return matches.first }
        let list = matches.map { "\"\($0)\"" }.joined(separator: " and ")
        throw FlightError(
            .invalidArgument,
            "the name \"\(text)\" matches the tables \(list); specify one of them in its exact case"
        )
    }

    /// The stored name of the existing table, or the one under which to create it.
    package func storedName(for text: String) async throws -> String {
        if let existing = try await existingName(for: text) { return existing }
        let name = SQLTableName(text)
        // Quotes show that the text is meant as SQL.
        return text.utf8.contains(UInt8(ascii: "\"")) ? name.stored : name.storedIfNew
    }
}
