/// What a change of a catalog object does to a catalog. It depends on nothing else, so all replicas make the same plan.
struct ObjectPlan: Sendable {
    static let objectCountMax: Int = 10_000
    static let byteCountMax: Int = 64 << 20

    private(set) var removed: [CatalogObject] = []
    private(set) var added: CatalogObject?
    /// The names of the tables that go, in the order of their bytes.
    private(set) var droppedTables: [String] = []

    /// Throws the change's refusal.
    init(_ change: ObjectChange, in catalog: Catalog) throws(DatabaseError) {
        switch change {
        case .define(let object, let isReplacing):
            let old: CatalogObject? = catalog.objects.object(object.kind, named: object.name)
            if let old, !isReplacing { throw Self.exists(old) }
            if let old { removed = [old] }
            try add(object, in: catalog)
        case .renameView(let name, let other):
            guard var view = catalog.objects.object(.view, named: name) else {
                throw Self.missing(.view, name)
            }
            if let taken = catalog.objects.object(.view, named: other), taken != view {
                throw Self.exists(taken)
            }
            removed = [view]
            view.name = other
            try add(view, in: catalog)
        case .drop(let kind, let name, let isCascading):
            let object: CatalogObject? = catalog.objects.object(kind, named: name)
            // A session has no lease until its first renewal.
            guard object != nil || kind == .session else { throw Self.missing(kind, name) }
            if let prefix = change.droppedContents {
                (droppedTables, removed) = Self.contents(prefix, in: catalog)
            }
            if !isCascading, let content = droppedTables.first ?? removed.first?.name {
                throw DatabaseError(
                    .failedPrecondition,
                    "\(kind) \"\(name)\" can't be dropped, because it contains \"\(content)\"; drop its contents first, or use CASCADE",
                    reason: .objectInUse)
            }
            if let object { removed.append(object) }
        }
    }

    /// What the same change does to materialized views. Throws its refusal.
    func transition(of change: ObjectChange, in catalog: Catalog, isFollowed: Bool)
        throws(DatabaseError)
        -> ViewTransition
    {
        try ViewTransition(
            change, removing: removed, and: droppedTables, in: catalog, isFollowed: isFollowed)
    }

    private mutating func add(_ object: CatalogObject, in catalog: Catalog) throws(DatabaseError) {
        if object.kind == .connector { try ConnectorRules.check(object, in: catalog) }
        if object.kind == .foreignKey { try ForeignKeyRules.check(object, in: catalog) }
        if object.kind == .view {
            let key: [UInt8] = object.name.caseFolded
            guard
                !catalog.byName.keys.contains(where: {
                    $0.utf8.count == key.count && $0.caseFolded == key
                })
            else {
                throw DatabaseError(
                    .alreadyExists,
                    "table \"\(object.name)\" exists already; drop it first, or choose another name for the view",
                    reason: .tableExists)
            }
        }
        if object.kind == .schema, removed.isEmpty,
            let prefix = NamePrefix(.schema, named: object.name),
            case let (tables, objects) = Self.contents(prefix, in: catalog),
            let name = tables.first ?? objects.first?.name
        {
            throw DatabaseError(
                .failedPrecondition,
                "schema \"\(object.name)\" can't be created, because the name of \"\(name)\" in main would then belong to it; rename that first, or choose another name",
                reason: .objectInUse)
        }
        let byteCount: Int =
            catalog.objects.byteCount + object.definition.utf8.count
            - (removed.first?.definition.utf8.count ?? 0)
        // A lease must be renewable in a full catalog, or its session would lose its tables.
        guard
            object.kind == .session
                || (!removed.isEmpty || catalog.objects.count < Self.objectCountMax)
                    && byteCount <= Self.byteCountMax
        else {
            throw DatabaseError(
                .resourceExhausted,
                "\(object.kind) \"\(object.name)\" would exceed the limit of \(Self.objectCountMax) schemas, views and types, or \(Self.byteCountMax) bytes of their definitions; drop some that aren't needed"
            )
        }
        added = object
    }

    private static func contents(_ prefix: NamePrefix, in catalog: Catalog) -> (
        tables: [String], objects: [CatalogObject]
    ) {
        (
            catalog.byName.keys.filter(prefix.contains)
                .sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) },
            CatalogObject.Kind.named.flatMap(catalog.objects.all)
                .filter { prefix.contains($0.name) }
        )
    }

    static func exists(_ object: CatalogObject) -> DatabaseError {
        DatabaseError(
            .alreadyExists,
            "\(object.kind) \"\(object.name)\" exists already; drop it first, or choose another name",
            reason: .objectExists)
    }

    private static func missing(_ kind: CatalogObject.Kind, _ name: String) -> DatabaseError {
        DatabaseError(
            .notFound, "there is no \(kind) \"\(name)\"; check the name", reason: .objectNotFound)
    }
}
