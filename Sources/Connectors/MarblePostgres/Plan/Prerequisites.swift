/// Decides what PostgreSQL lacks for a source, and the statements that provide it. None of them makes an application's writes fail.
struct Prerequisites {
    struct Unmet: Hashable {
        var problem: String
        var remedy: String
    }

    let upstream: Upstream
    let publication: String

    private var role: String { upstream.user.identifier }

    /// Lists everything at once, or returns nil if nothing is missing. For an existing source, a table's problem stops only that table.
    ///
    /// - Parameter tables: those of the publication, or the candidates for a missing one.
    func report(for tables: [PublishedTable], isNew: Bool) -> String? {
        let chosen = upstream.publishesAll == nil ? tables.filter(Self.isSafeToPublish) : tables
        var all = unmetByServer(isNew: isNew) + unmetByPublication(of: chosen)
        if isNew {
            all += chosen.flatMap(unmet(by:))
            all += chosen.filter { !$0.isReadable }.map {
                Unmet(
                    problem:
                        "optionally, let role \(role) read the future tables of schema \($0.schema.identifier)",
                    remedy:
                        "ALTER DEFAULT PRIVILEGES FOR ROLE \($0.owner.identifier) IN SCHEMA \($0.schema.identifier) GRANT SELECT ON TABLES TO \(role);"
                )
            }
        }
        guard !all.isEmpty else { return nil }
        var seen: Set<Unmet> = []
        let steps = all.filter { seen.insert($0).inserted }.map {
            "\n  \($0.problem):\n    \($0.remedy)"
        }
        let omitted = tables.filter { upstream.publishesAll == nil && !Self.isSafeToPublish($0) }
            .map {
                "\n  the publication omits \($0.sql), which needs logged partitions and a primary key without generated columns"
            }
        return
            "PostgreSQL doesn't meet the prerequisites; run these statements there, as a superuser:"
            + (steps + omitted).joined()
    }

    /// Why a table can't be followed, with the remedy.
    func obstacle(for table: PublishedTable) -> String? {
        guard !table.columns.isEmpty else {
            return
                "\(table.sql) has no published columns; add a column, or remove the table from the publication"
        }
        let names = table.columns.map { $0.name.utf8.map { $0 &- 0x41 < 26 ? $0 | 0x20 : $0 } }
        guard Set(names).count == names.count else {
            return
                "\(table.sql) has columns whose names differ only in case; rename one in PostgreSQL, or omit it from the publication"
        }
        let all = unmet(by: table)
        guard !all.isEmpty else { return nil }
        return
            "\(all.map(\.problem).joined(separator: ", and ")); run this in PostgreSQL: \(all.map(\.remedy).joined(separator: " "))"
    }

    private func unmetByServer(isNew: Bool) -> [Unmet] {
        func setting(_ text: String) -> String {
            "ALTER SYSTEM SET \(text); -- then restart PostgreSQL"
        }
        return Self.unmet([
            (upstream.isLogical, "wal_level is not logical", setting("wal_level = logical")),
            (
                !isNew || upstream.slotCount + 2 <= upstream.slotCountMax,
                "a copy needs two free replication slots",
                setting("max_replication_slots = \(upstream.slotCount + 10)")
            ),
            (
                upstream.senderCountMax >= 2, "a source needs two WAL senders",
                setting("max_wal_senders = 10")
            ),
            (
                upstream.canReplicate, "role \(role) may not replicate",
                "ALTER ROLE \(role) REPLICATION;"
            ),
        ])
    }

    /// A publication names its tables, because `FOR ALL TABLES` would also include future tables without a key.
    private func unmetByPublication(of tables: [PublishedTable]) -> [Unmet] {
        guard upstream.publishesAll != true else { return [] }
        let name = publication.identifier
        let omission = "publication \(name) omits some kinds of changes"
        guard tables.allSatisfy(Self.isSafeToPublish) else {
            return [
                Unmet(
                    problem: omission + ", and adding them could make updates and deletes fail",
                    remedy:
                        "-- specify a new name with --publication, and the command prints its definition"
                )
            ]
        }
        let identities = tables.filter { !$0.storage.allSatisfy(\.hasIdentity) }.map { table in
            let names = table.storage.map(\.name) + (table.isPartitioned ? [table.sql] : [])
            return Unmet(
                problem:
                    "\(table.sql) has no key, so its updates and deletes would fail once they are published",
                remedy: names.map { "ALTER TABLE \($0) REPLICA IDENTITY FULL;" }.joined(
                    separator: " "))
        }
        let members =
            tables.isEmpty
            ? "" : " FOR TABLE " + tables.map { "ONLY \($0.sql)" }.joined(separator: ", ")
        return identities
            + Self.unmet([
                (
                    upstream.publishesAll != nil,
                    "publication \(name) doesn't exist in this database",
                    "CREATE PUBLICATION \(name)\(members) WITH (publish_via_partition_root = true);"
                ),
                (
                    upstream.publishesAll != false, omission,
                    "ALTER PUBLICATION \(name) SET (publish = 'insert, update, delete, truncate');"
                ),
            ])
    }

    private func unmet(by table: PublishedTable) -> [Unmet] {
        let partitions = (table.isPartitioned ? table.storage : []).flatMap { partition in
            Self.unmet([
                (
                    partition.isLogged, "the changes of partition \(partition.name) aren't logged",
                    "ALTER TABLE \(partition.name) SET LOGGED;"
                ),
                (
                    partition.hasSameIdentity,
                    "partition \(partition.name) has another replica identity than its table",
                    "ALTER TABLE \(partition.name) REPLICA IDENTITY FULL;"
                ),
            ])
        }
        return partitions
            + Self.unmet([
                (
                    table.isReadable, "role \(role) may not read \(table.sql)",
                    "GRANT USAGE ON SCHEMA \(table.schema.identifier) TO \(role); GRANT SELECT ON \(table.sql) TO \(role);"
                ),
                (
                    !table.hasRowSecurity, "row-level security hides rows of \(table.sql)",
                    "ALTER ROLE \(role) BYPASSRLS;"
                ),
            ])
    }

    private static func unmet(_ checks: [(isMet: Bool, problem: String, remedy: String)]) -> [Unmet]
    {
        checks.filter { !$0.isMet }.map { Unmet(problem: $0.problem, remedy: $0.remedy) }
    }

    /// PostgreSQL refuses updates unless the replica identity is published, and covers the row filter.
    private static func isSafeToPublish(_ table: PublishedTable) -> Bool {
        let usesKey =
            !table.key.isEmpty && !table.hasFullIdentity && table.storage.allSatisfy(\.hasIdentity)
        return !table.columns.isEmpty && table.storage.allSatisfy(\.isLogged)
            && table.filterEntry == nil
            && (usesKey || table.generated.isEmpty && !table.hasColumnList)
    }

    /// What a user may not expect, although nothing is lost.
    static func notices(about table: PublishedTable, publication: String) -> [String] {
        var notices: [String] = table.generated.map {
            "PostgreSQL doesn't publish the generated column \($0.identifier) of \(table.sql), so it is omitted"
        }
        if table.key.isEmpty, !table.hasFullIdentity {
            notices.append(
                "\(table.sql) has no key, so PostgreSQL refuses its updates and deletes; to allow them: ALTER TABLE \(table.sql) REPLICA IDENTITY FULL;"
            )
        }
        if table.isPartition {
            notices.append(
                "each partition becomes a separate table; to combine them: ALTER PUBLICATION \(publication.identifier) SET (publish_via_partition_root = true);"
            )
        }
        return notices
    }
}
