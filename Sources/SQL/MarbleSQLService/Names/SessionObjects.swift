internal import MarbleDB
internal import MarbleSQLSyntax

/// Looks up names as a session's statements do, in the node's current catalog.
struct SessionObjects: SQLOwnObjects {
    private let session: SQLSession

    init(_ session: SQLSession) { self.session = session }

    func columns(of relation: [String]) -> [String]? {
        let resolver = session.sql.resolver
        return (try? resolver.path.existing(relation)).flatMap(resolver.columns)
    }

    var isPublicMain: Bool {
        session.host.database.catalog.objects.object(.schema, named: "public") == nil
    }

    func hasType(_ name: [String]) -> Bool {
        let resolver = session.sql.resolver
        return (try? resolver.path.type(name)).flatMap { resolver.type($0) } != nil
    }
}
