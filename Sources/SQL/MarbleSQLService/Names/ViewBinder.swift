internal import Foundation
internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore
internal import NIOCore

/// Has the SQL process check the queries of views, and determine their columns.
struct ViewBinder: Sendable {
    let sql: SQLService

    /// The definition of a view with the tables as they are now.
    func definition(of view: SQLView) async throws -> ViewDefinition {
        let names: StatementNames = try sql.resolver.names(ofNew: view)
        let binder: SQLService = try sql.bound(to: names)
        // Before the binding, so that a concurrent change leaves the definition outdated, not wrong.
        let (sources, digest) = sources(of: view, names)
        let query: String = "SELECT * FROM \(view.name.sqlName)"
        let schema: ArrowSchema = try await binder.process.describe(
            SQLRequest(sql: query), from: .definitions
        ).schema
        let types = try await binder.process.texts(
            of: "SELECT column_type FROM (DESCRIBE \(query))"
        ).compactMap { $0[0] }
        guard types.count == schema.fields.count else {
            throw FlightError(
                .aborted,
                "a table of view \"\(view.name)\" was altered meanwhile; run the statement again",
                reason: .tableAltered)
        }
        let stored: ArrowSchema = SQLTimeZone.applying(SQLTimeZone.utc, to: schema)
        return ViewDefinition(
            query: view.query, aliases: view.aliases,
            columns: zip(schema.fields, types).map {
                ViewDefinition.Column(name: $0.name, type: $1)
            },
            schema: Data(ArrowIPC.encodeEncapsulatedSchema(stored)), sources: sources,
            digest: digest)
    }

    /// The tables and other views that a view reads at any depth, and their digest.
    private func sources(
        of view: SQLView, _ names: StatementNames
    ) -> (names: [String], digest: String) {
        let database: Database = sql.host.database
        var tables: [String: DatabaseState.TableOutline] = [:]
        for name in names.tables {
            if let table = try? database.catalog.outline(of: name) { tables[table.name] = table }
        }
        let views: [String] = names.views.map(\.name).filter { $0.sqlKey != view.name.sqlKey }
        let sources: [String] = tables.keys.sorted() + views
        let digest: String? = Self.digest(
            of: sources, schemaMessages: tables.mapValues(\.schemaMessage), database.catalog.objects
        )
        return (sources, digest ?? "")
    }

    /// A hash of the definitions of tables and views; nil if one of them is missing.
    static func digest(
        of sources: [String], schemaMessages: [String: ByteBuffer], _ objects: CatalogObjects
    ) -> String? {
        var hash = StableHash()
        for name in sources {
            if let message = schemaMessages[name] {
                message.withUnsafeReadableBytes { hash.combine($0) }
            } else if let view = objects.object(.view, named: name) {
                hash.combine(view.definition)
            } else {
                return nil
            }
        }
        return String(hash.value, radix: 16)
    }

    /// The current columns of a view whose sources have changed since it was created. Nil if the caller can't query the view.
    func rebound(_ view: SQLView) async throws -> ViewDefinition? {
        let (cache, access) = (sql.resources.reboundViews, sql.host.access)
        let version: Int = sql.host.database.catalog.version
        let known: ReboundViews.Entry? = cache.find(view.name, for: access)
        if let known, known.catalogVersion == version, known.session == access.session {
            return known.definition
        }
        var entry = ReboundViews.Entry(
            fingerprint: try? fingerprint(of: view), catalogVersion: version,
            session: access.session)
        if let known, known.fingerprint != nil, known.fingerprint == entry.fingerprint {
            entry.definition = known.definition
        } else {
            do { entry.definition = try await definition(of: view) } catch let error as FlightError
                where [.invalidArgument, .notFound, .permissionDenied, .aborted, .unimplemented]
                .contains(error.code)
            {
                if error.code == .aborted { entry.fingerprint = nil }
            }
        }
        // After a concurrent change, the fingerprint and the columns may be those of different catalogs.
        if sql.host.database.catalog.version != version { entry.fingerprint = nil }
        cache.remember(entry, of: view.name, for: access)
        return entry.definition
    }

    /// A hash of the views, tables and types that a view's names stand for now, for this caller.
    private func fingerprint(of view: SQLView) throws -> UInt64 {
        let names: StatementNames = try sql.resolver.names(ofNew: view)
        let types: NamedTypes = try sql.bound(to: names).namedTypes
        var hash = StableHash()
        func combine(_ texts: [String]) {
            hash.combine(UInt64(texts.count))
            for text in texts { hash.combine(text) }
        }
        for read in names.views {
            combine([read.name, read.query] + read.aliases)
            combine(types.used(by: read).flatMap { [$0.name, $0.definition] })
        }
        for name in names.tables {
            let table: DatabaseState.TableOutline? = try? sql.host.database.catalog.outline(
                of: name)
            combine([name] + (table.map { [$0.name] } ?? []))
            table?.schemaMessage.withUnsafeReadableBytes { hash.combine($0) }
        }
        return hash.value
    }
}
