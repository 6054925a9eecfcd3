import Foundation

/// The name of a table, view or type as SQL has it. Everything else uses its `stored` form.
package struct QualifiedName: Sendable, Hashable {
    /// The only catalog, apart from that of temporary objects.
    package static let catalog: String = "memory"
    package static let temporaryCatalog: String = "temp"
    package static let defaultSchema: String = "main"
    /// Followed by a session's ID and a dot.
    private static let temporaryPrefix: String = "marble.temp."
    private static let sessionByteCount: Int = 36

    package var schema: String
    package var name: String
    /// The ID of the session that owns a temporary table or view; nil for any other. It is a UUID.
    package var session: String?

    package init(schema: String = Self.defaultSchema, name: String) {
        self.schema = schema
        self.name = name
    }

    /// The name of a temporary table or view.
    package init(temporary name: String, of session: String) {
        self.init(name: name)
        self.session = session
    }

    /// Nil unless the stored name is that of a temporary table or view.
    package init?(temporary stored: String) {
        guard stored.utf8.starts(with: Self.temporaryPrefix.utf8) else { return nil }
        let rest: Substring.UTF8View = stored.utf8.dropFirst(Self.temporaryPrefix.utf8.count)
        let session = String(decoding: rest.prefix(Self.sessionByteCount), as: UTF8.self)
        guard UUID(uuidString: session) != nil,
            rest.dropFirst(Self.sessionByteCount).first == UInt8(ascii: ".")
        else { return nil }
        self.init(
            temporary: String(decoding: rest.dropFirst(Self.sessionByteCount + 1), as: UTF8.self),
            of: session)
    }

    /// The name in tickets, descriptors, actions and the log.
    package var stored: String {
        if let session { return Self.prefix(ofSession: session) + name }
        return schema.caseFolded == Self.defaultSchema.caseFolded ? name : "\(schema).\(name)"
    }

    /// What the stored names of a session's tables and views begin with.
    package static func prefix(ofSession session: String) -> String {
        "\(temporaryPrefix)\(session)."
    }

    /// Whether a stored name is that of a temporary table or view.
    package static func isTemporary(_ stored: String) -> Bool {
        QualifiedName(temporary: stored) != nil
    }
}

extension String {
    /// Equal for two names exactly if SQL treats them as one: it ignores the case of ASCII letters only.
    var caseFolded: [UInt8] { RowExpression.folded(utf8) }
}
