import MarbleEnvironment
import MarbleJSON
package import MarbleReplication

/// Something other than a table that SQL has defined. The database stores its definition without interpreting it.
package struct CatalogObject: Sendable, Equatable {
    /// The raw values are part of the formats of commands and snapshots.
    package enum Kind: UInt8, Sendable {
        case schema = 1
        case view = 2
        case type = 3
        /// The lease of a session that has temporary tables or views. Its name is the session's ID.
        case session = 4
        /// Its name is the ID of its `MaterializedView`, which replicas do interpret.
        case materializedView = 5
        /// Its definition is a `SequenceDefinition`.
        case sequence = 6
        /// Its name is an ID, and its definition a `ForeignKey`, which replicas keep current.
        case foreignKey = 7
        /// Its name is the ID of its `ConnectorDefinition`.
        case connector = 8

        /// The kinds that have stored names, and so belong to a schema or session.
        static let named: [Kind] = [.view, .type, .sequence]

        /// What the members need to store it.
        package var feature: RaftFeatures {
            switch self {
            case .schema, .view, .type, .session: .sqlObjects
            case .materializedView: .materializedViews
            case .sequence, .foreignKey: .generatedValues
            case .connector: .connectors
            }
        }

        package var noun: String {
            self == .materializedView
                ? "materialized view" : self == .foreignKey ? "foreign key" : "\(self)"
        }
    }

    static let definitionByteCountMax: Int = 1 << 20
    private static let reservedSchemas: Set<[UInt8]> = Set(
        [
            QualifiedName.defaultSchema, QualifiedName.catalog, QualifiedName.temporaryCatalog,
            "system", "marble", "information_schema", "pg_catalog",
        ].map(\.caseFolded))

    package var kind: Kind
    /// Of a view or type, the stored name.
    package var name: String
    package var definition: String

    package init(kind: Kind, name: String, definition: String = "") {
        self.kind = kind
        self.name = name
        self.definition = definition
    }

    /// Throws if the name or the definition is invalid in any state.
    func check() throws(DatabaseError) {
        if let flaw = flawOfName {
            throw DatabaseError(
                .invalidArgument,
                "\(JSONValue.quoted(String(name.prefix(64)))) can't be a \(kind)'s name: \(flaw); choose another one"
            )
        }
        guard definition.utf8.count <= Self.definitionByteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "the definition of \(kind) \"\(name)\" exceeds the limit of \(byteText(Self.definitionByteCountMax)); shorten it"
            )
        }
    }

    private var flawOfName: String? {
        if let flaw = TableDefinition.flaw(ofName: name) { return flaw }
        guard kind == .schema else {
            return StagingTable.isName(name) || JournalSegmentName.isName(name)
                ? "it is reserved" : nil
        }
        if name.utf8.contains(UInt8(ascii: ".")) { return "it contains a dot" }
        return Self.reservedSchemas.contains(name.caseFolded) ? "it is reserved" : nil
    }
}

/// A change of one catalog object.
package enum ObjectChange: Sendable, Equatable {
    case define(CatalogObject, isReplacing: Bool)
    /// With `isCascading`, a schema or session takes its tables, views and types along.
    case drop(CatalogObject.Kind, name: String, isCascading: Bool)
    case renameView(String, to: String)

    /// The object that changes.
    package var subject: (kind: CatalogObject.Kind, name: String) {
        switch self {
        case .define(let object, _): (object.kind, object.name)
        case .drop(let kind, let name, _): (kind, name)
        case .renameView(let name, _): (.view, name)
        }
    }

    /// What the log and the audit log call it.
    package var name: String { operation.name }

    var operation: CommandOperation {
        switch self {
        case .define: .defineObject
        case .drop: .dropObject
        case .renameView: .renameView
        }
    }

    /// What is dropped along with the object; nil if it can't contain anything.
    var droppedContents: NamePrefix? {
        guard case .drop(let kind, let name, _) = self else { return nil }
        return NamePrefix(kind, named: name)
    }
}

/// Selects the stored names in a schema or session.
struct NamePrefix: Sendable {
    private let bytes: [UInt8]

    /// Nil for the kinds that contain nothing.
    init?(_ kind: CatalogObject.Kind, named name: String) {
        switch kind {
        case .schema: bytes = "\(name).".caseFolded
        case .session: bytes = QualifiedName.prefix(ofSession: name).caseFolded
        case .view, .type, .materializedView, .sequence, .foreignKey, .connector: return nil
        }
    }

    func contains(_ stored: String) -> Bool {
        stored.utf8.count > bytes.count && stored.caseFolded.starts(with: bytes)
    }
}
