import MarbleArrow
import MarbleQuery
import NIOCore

extension DatabaseState {
    /// Replaces some tables by those of a later state, and removes those that the later state lacks.
    mutating func adopt(_ names: Set<String>, from later: DatabaseState) {
        var all: [String: Captured] = [:]
        for captured in tables.values { all[captured.table.name] = captured }
        for name in names { all[name] = later.tables[name] }
        tables = .named(all)
        let concernsRemote: Bool = names.contains {
            remote?.hasShards(of: $0) == true || later.remote?.hasShards(of: $0) == true
        }
        if concernsRemote {
            remote = AdoptedShards(base: remote, later: later.remote, names: names)
        }
    }
}

extension CatalogObjects {
    /// A session's temporary views, types and sequences, and the foreign keys of its tables.
    package func owned(bySession id: String) -> [CatalogObject] {
        func isOwned(_ stored: String?) -> Bool {
            stored.flatMap { QualifiedName(temporary: $0) }?.session == id
        }
        return CatalogObject.Kind.named.flatMap { all($0) }.filter { isOwned($0.name) }
            + all(.foreignKey).filter { isOwned(foreignKeys[$0.name]?.table) }
    }

    /// Replaces a session's objects by those of a later catalog.
    mutating func adopt(ofSession id: String, from later: CatalogObjects) {
        for object in owned(bySession: id) { remove(object) }
        for object in later.owned(bySession: id) { add(object) }
    }
}

/// The remote shards of a snapshot, with those of some tables as of a later state.
private struct AdoptedShards: RemoteShards {
    let base: (any RemoteShards)?
    let later: (any RemoteShards)?
    let names: Set<String>

    private func shards(of table: String) -> (any RemoteShards)? {
        names.contains(table) ? later : base
    }

    func hasShards(of table: String) -> Bool { shards(of: table)?.hasShards(of: table) ?? false }

    func fetchRowCounts(of tables: [String]?) async {
        await base?.fetchRowCounts(of: tables?.filter { !names.contains($0) })
        await later?.fetchRowCounts(of: tables?.filter { names.contains($0) })
    }

    func rowCount(of table: String) -> Int? {
        guard let holder = shards(of: table) else { return 0 }
        return holder.rowCount(of: table)
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
        -> Int
    {
        try await shards(of: request.table)?.scan(request, body) ?? 0
    }

    func query(_ statement: ByteBuffer, on request: ScanRequest) async throws -> [HolderResult]? {
        try await shards(of: request.table)?.query(statement, on: request)
    }

    func rows(withKeys keys: ArrowRecordBatch, of table: String) async throws -> ArrowRecordBatch {
        guard let holder = shards(of: table) else {
            throw DatabaseError(.internalError, "table \"\(table)\" has no shards on other nodes")
        }
        return try await holder.rows(withKeys: keys, of: table)
    }
}
