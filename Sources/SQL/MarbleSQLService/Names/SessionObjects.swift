internal import MarbleSQLSyntax

/// Looks up names as a session's statements do, in the node's current catalog.
package struct SessionObjects: SQLOwnObjects {
    private let session: SQLSession

    package init(_ session: SQLSession) { self.session = session }

    package func columns(of relation: [String]) -> [String]? {
        let resolver = session.sql.resolver
        return (try? resolver.path.existing(relation)).flatMap(resolver.columns)
    }

    package func hasType(_ name: [String]) -> Bool {
        let resolver = session.sql.resolver
        return (try? resolver.path.type(name)).flatMap { resolver.type($0) } != nil
    }
}
