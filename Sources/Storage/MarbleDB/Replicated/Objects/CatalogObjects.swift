import MarbleJSON
package import MarbleQuery
import NIOCore

/// The schemas, views and types of a database at one point in time. Their names are compared without ASCII case.
package struct CatalogObjects: Sendable {
    private struct Key: Hashable {
        var kind: CatalogObject.Kind
        var name: [UInt8]
    }

    private var objects: [Key: CatalogObject] = [:]
    /// The size of all definitions.
    private(set) var byteCount: Int = 0
    package private(set) var materializedViews: MaterializedViews = MaterializedViews()

    /// By their IDs.
    package private(set) var foreignKeys: [String: ForeignKey] = [:]
    /// By their IDs.
    package private(set) var connectors: [String: ConnectorDefinition] = [:]

    package var isEmpty: Bool { objects.isEmpty }
    var count: Int { objects.count }

    /// All objects, by kind and then by the bytes of their names.
    var sorted: [CatalogObject] { objects.values.sorted(by: Self.precedes) }

    /// The objects of a kind, by the bytes of their names. Views include the temporary ones of all sessions. Schemas lack `main`.
    package func all(_ kind: CatalogObject.Kind) -> [CatalogObject] {
        objects.values.filter { $0.kind == kind }.sorted(by: Self.precedes)
    }

    /// Whether there is an object of a kind.
    package func contains(_ kind: CatalogObject.Kind) -> Bool {
        objects.keys.contains { $0.kind == kind }
    }

    package func object(_ kind: CatalogObject.Kind, named name: String) -> CatalogObject? {
        objects.isEmpty ? nil : objects[Key(kind: kind, name: name.caseFolded)]
    }

    /// Throws if there is no sequence with a stored name.
    package func sequence(named name: String) throws(DatabaseError) -> SequenceDefinition {
        guard let text = object(.sequence, named: name)?.definition,
            let sequence = SequenceDefinition(jsonText: text)
        else {
            throw DatabaseError(
                .notFound,
                "there is no sequence \(TableConstraints.shown(name)); create it with CREATE SEQUENCE",
                reason: .objectNotFound)
        }
        return sequence
    }

    /// A stored name belongs to a schema if it begins with the schema's name and a dot. Any other is in `main` as a whole.
    package func qualifiedName(ofStored stored: String) -> QualifiedName {
        if let temporary = QualifiedName(temporary: stored) { return temporary }
        let bytes: String.UTF8View = stored.utf8
        guard let dot = bytes.firstIndex(of: UInt8(ascii: ".")), bytes[dot...].count > 1,
            let schema = object(.schema, named: String(decoding: bytes[..<dot], as: UTF8.self))
        else { return QualifiedName(name: stored) }
        return QualifiedName(
            schema: schema.name, name: String(decoding: bytes[dot...].dropFirst(), as: UTF8.self))
    }

    /// Adds an object, in place of the one with its kind and name.
    mutating func add(_ object: CatalogObject) {
        if object.kind == .connector {
            connectors[object.name] = ConnectorDefinition(jsonText: object.definition)
        }
        if object.kind == .foreignKey {
            foreignKeys[object.name] = ForeignKey(jsonText: object.definition)
        }
        if object.kind == .materializedView,
            let view = MaterializedView(jsonText: object.definition)
        {
            materializedViews.add(view)
        }
        let key = Key(kind: object.kind, name: object.name.caseFolded)
        let replaced: CatalogObject? = objects.updateValue(object, forKey: key)
        byteCount += object.definition.utf8.count - (replaced?.definition.utf8.count ?? 0)
    }

    mutating func remove(_ object: CatalogObject) {
        if object.kind == .connector { connectors[object.name] = nil }
        if object.kind == .foreignKey { foreignKeys[object.name] = nil }
        if object.kind == .materializedView { materializedViews.remove(id: object.name) }
        let key = Key(kind: object.kind, name: object.name.caseFolded)
        byteCount -= objects.removeValue(forKey: key)?.definition.utf8.count ?? 0
    }

    private static func precedes(_ left: CatalogObject, _ right: CatalogObject) -> Bool {
        left.kind == right.kind
            ? left.name.utf8.lexicographicallyPrecedes(right.name.utf8)
            : left.kind.rawValue < right.kind.rawValue
    }

    /// The refusal of a name for which there is no table.
    func noTable(_ name: String) -> DatabaseError {
        isView(name) ?? Catalog.noTable(JSONValue.quoted(name))
    }

    /// The refusal of a view's name where a table's is needed; nil for any other name.
    func isView(_ name: String) -> DatabaseError? {
        object(.view, named: name).map { _ in
            DatabaseError(
                .failedPrecondition,
                "\(JSONValue.quoted(name)) is a view, not a table; read it with a SQL query, and change it with CREATE OR REPLACE VIEW or DROP VIEW"
            )
        }
    }

    // MARK: Snapshots

    /// One snapshot record for each object.
    var records: [ByteBuffer] {
        sorted.map { object in
            var record = ByteBuffer(integer: object.kind.rawValue)
            record.writeText(object.name)
            record.writeString(object.definition)
            return record
        }
    }

    mutating func restore(_ record: SnapshotRecord) throws(DatabaseError) {
        var record: SnapshotRecord = record
        let kind = CatalogObject.Kind(rawValue: try record.integer(UInt8.self))
        let name: String = try record.text()
        guard let kind, object(kind, named: name) == nil,
            let definition = String(validating: record.rest().readableBytesView, as: UTF8.self)
        else {
            throw SnapshotRecord.damaged("catalog object \"\(name)\" is invalid, or occurs twice")
        }
        add(CatalogObject(kind: kind, name: name, definition: definition))
    }
}
