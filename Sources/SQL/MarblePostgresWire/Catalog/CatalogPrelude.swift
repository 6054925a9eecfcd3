internal import Foundation
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax

/// Defines the part of PostgreSQL's catalog that a statement uses.
struct CatalogPrelude: SQLPrelude {
    /// The relations that require `init(listing:)`.
    static let listings: WordFilter = WordFilter(["pg_prepared_statements", "pg_cursors"])

    let settings: SessionSettings
    private let activity: SessionActivity
    private var statements: [[String?]] = []
    private var cursors: [[String?]] = []

    init(settings: SessionSettings, activity: SessionActivity) {
        (self.settings, self.activity) = (settings, activity)
    }

    /// Includes the connection's prepared statements and cursors.
    init(listing client: ClientState) {
        self.init(settings: client.settings, activity: client.services.activity)
        statements = client.statements.named.map {
            [$0, $1.text, "\($1.creation.timeIntervalSince1970)", "\($1.parameterTypes)"]
        }
        cursors = client.portals.named.map { [$0, $1.statement.text, "\($1.isHeld)"] }
    }

    func statements(
        for texts: [String], host: any SQLHost, catalog: (Bool) async throws -> SQLCatalog
    ) async throws -> [String] {
        var contents: CatalogContents?
        func rows(of fact: CatalogFact) async throws -> [[String?]] {
            if fact == .session { return [session(on: host)] }
            if fact == .settings { return settings.all.map { [$0.name, $0.value] } }
            if fact == .statements { return self.statements }
            if fact == .activity { return activity.rows(for: host) }
            if fact == .cursors { return cursors }
            if contents == nil {
                let counts = texts.flatMap { SQLText($0).names }
                    .contains { ["reltuples", "n_live_tup"].contains($0.lowercased()) }
                contents = try await CatalogContents(
                    catalog(counts), main: SchemaNames(host).main, access: host.access,
                    style: settings.style)
            }
            if fact == .sizes { await contents?.addSizes(on: host) }
            return contents?.rows[fact] ?? []
        }
        var statements: [String] = []
        for step in CatalogLibrary.steps(for: texts.flatMap(CatalogVocabulary.macros)) {
            switch step {
            case .run(let statement): statements.append(statement)
            case .fill(let fact):
                let query = try await fact.query(of: rows(of: fact).jsonText.sqlText)
                statements.append(
                    "CREATE TEMP TABLE \(CatalogVocabulary.prefix)\(fact) AS \(query)")
            }
        }
        return statements
    }

    private func session(on host: any SQLHost) -> [String?] {
        let names = SchemaNames(host)
        let main = names.main
        var path = settings.schemas.compactMap(names.spelling).map {
            $0 == SQLCatalog.defaultSchema ? main : $0
        }
        if !path.contains(main) { path.append(main) }
        return [
            settings.user, settings.login.database,
            "PostgreSQL \(Setting.serverVersion) (MarbleDB \(host.version))",
            "\(settings.login.processID)", "\(host.caller?.identity?.role ?? .admin >= .admin)",
            main, path.jsonText, "\(settings.hasPostgresMeaning)",
        ]
    }
}
