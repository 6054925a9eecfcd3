import MarbleArrow
import MarbleRaft

/// The tables and catalog objects that there are.
struct Catalog: Sendable {
    private(set) var byName: [String: Table] = [:]
    private(set) var spellings = TableSpellings()
    /// By every ID that writes name a table by.
    private(set) var byID: [UInt64: Table] = [:]
    /// The durable change feeds, by the names of their tables.
    var journals: [String: ChangeJournal] = [:]
    /// The tables that hold their changes, by ID. They are missing from `byName`.
    private var journalSegments: [UInt64: Table] = [:]
    var objects = CatalogObjects() { didSet { version += 1 } }
    /// How often it has changed on this node.
    private(set) var version = 0
    var versions = DefinitionVersions()
    var positions: NamedPositions = NamedPositions()
    var holds: HoldRegistry = HoldRegistry()
    var horizons: ExpiryHorizons = ExpiryHorizons()
    /// By the names of the tables that have one.
    var watermarks: [String: Watermark] = [:]

    /// For each truncated table, by its current ID: the ID that it had before its first truncation. Snapshots don't store this.
    private var firstIDs: [UInt64: UInt64] = [:]
    /// By table name: the latest write IDs that rewrites and copies have ended. Snapshots don't store this.
    private(set) var supersededIDs: [String: [UInt64]] = [:]
    private static let supersededIDCountMax: Int = 1024
    /// By every ID that a failed table has, has had, or may have on other nodes. Snapshots don't store this.
    private(set) var failures: [UInt64: TableFailure] = [:]

    var count: Int {
        byName.count
    }

    /// The tables in any order, including the segments of journals.
    var all: [Table] { Array(byName.values) + journalSegments.values }

    /// `all` in the order of their names' bytes.
    var sortedByName: [Table] {
        all.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// `all` in the order in which they were created, with the segments last.
    var sortedByID: [Table] {
        all.sorted { $0.id < $1.id }
    }

    /// The table with the name; nil where there is none. Throws for a view's name.
    ///
    /// Names that Unicode calls canonically equivalent look the same, and there is one table for them. Whoever
    /// writes it in another way than the one that created it is told so: it may well be another's.
    func table(named name: String) throws(DatabaseError) -> Table? {
        guard let table = byName[name] else {
            if let refusal = objects.isView(name) { throw refusal }
            return nil
        }
        guard table.name.exact == name.exact else {
            throw DatabaseError(
                .invalidArgument,
                """
                the name of the existing table "\(name)" looks the same but has a different \
                Unicode encoding; use the name that list_flights returns, or choose another
                """)
        }
        return table
    }

    /// The table with a name, or else the only one whose name differs in case.
    func resolve(_ name: String) -> (key: String, value: Table)? {
        if let index = byName.index(forKey: name) { return byName[index] }
        let alike: [String] = spellings[name]
        return alike.count == 1 ? byName.index(forKey: alike[0]).map { byName[$0] } : nil
    }

    /// Throws if a view has the name that a table is to get.
    func checkNoView(named name: String) throws(DatabaseError) {
        if let view = objects.object(.view, named: name) { throw ObjectPlan.exists(view) }
    }

    /// Throws if a view or another table has the name.
    func checkRename(of table: Table, to name: String) throws(DatabaseError) {
        try checkNoView(named: name)
        guard name != table.name, byName[name] != nil else { return }
        throw DatabaseError(
            .alreadyExists, "table \"\(name)\" exists already; choose another name",
            reason: .tableExists)
    }

    /// Becomes another catalog. The version still grows, because caches take an equal one for an unchanged catalog.
    mutating func replace(with other: Catalog, at index: RaftIndex) {
        let next: Int = version + 1
        self = other
        version = next
        versions = DefinitionVersions(restoredAt: index)
    }

    /// Whether a table is gone, or has another definition than it had at an index.
    func isRedefined(_ table: Table?, after index: RaftIndex) -> Bool {
        table.map { versions[$0.name] > index } ?? true
    }

    /// Adds a table, in place of the one with its name.
    mutating func add(_ table: Table) {
        if let failure = failures[table.id] { fail(table, with: failure) }
        version += 1
        if table.isJournalSegment {
            journalSegments[table.id] = table
        } else {
            versions.define(table.name, isNewName: byName[table.name] == nil)
            if byName.updateValue(table, forKey: table.name) == nil { spellings.insert(table.name) }
        }
        for id in table.writeIDs { byID[id] = table }
    }

    /// Replaces a table by its rewrite or copy, with which its open streams can continue.
    mutating func supersede(_ table: Table, with successor: Table) {
        let ids: [UInt64] = supersededIDs[table.name, default: []] + table.writeIDs
        remove(table)
        add(successor)
        supersededIDs[successor.name] = ids.suffix(Self.supersededIDCountMax)
    }

    /// Records that a truncation is about to give a table a new ID.
    mutating func noteTruncation(of table: Table, newID: UInt64) {
        firstIDs[newID] = firstIDs[table.id] ?? table.id
        passFailure(of: table.id, to: newID)
    }

    /// Whether a table is the one that had this name and an ID earlier, apart from truncations.
    func isSame(_ table: Table, asTableWithID id: UInt64) -> Bool {
        id >= firstIDs[table.id] ?? table.id && id <= table.id
    }

    mutating func remove(_ table: Table) {
        firstIDs[table.id] = nil
        version += 1
        if table.isJournalSegment {
            journalSegments[table.id] = nil
        } else {
            versions.remove(table.name)
            spellings.remove(table.name)
            (byName[table.name], supersededIDs[table.name]) = (nil, nil)
        }
        for id in table.writeIDs { byID[id] = nil }
    }

    // MARK: Failed tables

    mutating func fail(_ table: Table, with failure: TableFailure) {
        let first: TableFailure = table.fail(with: failure)
        for id in table.writeIDs + [table.id] { failures[id] = first }
    }

    /// If a table has failed, so has the one that is added with its successor's ID.
    mutating func passFailure(of id: UInt64, to successorID: UInt64) {
        if let failure = failures[id] { failures[successorID] = failure }
    }

    /// Puts a stand-in in the place of a failed table. Its definition version stays.
    mutating func install(standIn: Table) {
        let earlier: DefinitionVersions = versions
        add(standIn)
        versions = earlier
    }

    mutating func forgetFailuresOfDroppedTables() {
        let current = Set(all.compactMap(\.failure).map { ObjectIdentifier($0) })
        failures = failures.filter { current.contains(ObjectIdentifier($0.value)) }
    }
}
