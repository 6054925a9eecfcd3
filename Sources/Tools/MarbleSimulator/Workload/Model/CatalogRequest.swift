internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft

/// A change of a whole table, or of a view.
enum CatalogRequest: ModelRequest {
    case create(String, ModelDefinition)
    case drop(String)
    case truncate(String)
    case compact(String)
    case rename(String, to: String)
    case defineView(String, text: String, isReplacing: Bool)
    case dropView(String)
    case renameView(String, to: String)

    var kinds: [CommandOperation] {
        switch self {
        case .create:
            [
                .createTable, .createPartitionedTable, .createTableWithOptions,
                .createTableWithConstraints, .createTableWithVersions, .createTableWithWatermark,
            ]
        case .drop: [.dropTable]
        case .truncate: [.truncateTable]
        case .compact: [.compactTable, .compactUnkeyedTable]
        case .rename: [.redefineTable]
        case .defineView: [.defineObject]
        case .dropView: [.dropObject]
        case .renameView: [.renameView]
        }
    }

    var description: String {
        switch self {
        case .create(let name, let definition): "create \(name) \(definition)"
        case .drop(let name), .truncate(let name), .compact(let name), .dropView(let name):
            "\(kinds[0]) \(name)"
        case .rename(let name, let other), .renameView(let name, let other):
            "rename \(name) to \(other)"
        case .defineView(let name, let text, let isReplacing):
            "\(isReplacing ? "replace" : "create") view \(name) as \(text)"
        }
    }

    func apply(to catalog: inout ModelCatalog, at moment: ModelMoment) throws -> Int? {
        switch self {
        case .create(let name, let definition):
            try catalog.add(ModelTable(definition: definition), named: name, at: moment)
        case .drop(let name): _ = try catalog.remove(name)
        case .truncate(let name):
            return try catalog.modify(name) { table in
                defer { table.truncate(at: moment) }
                return table.rows.count
            }
        case .compact(let name): try catalog.modify(name) { _ in }
        case .rename(let name, let other):
            var table: ModelTable = try catalog.remove(name)
            table.formerNames[name] = moment.index
            try catalog.add(table, named: other, at: moment)
        case .defineView(let name, let text, let isReplacing):
            guard catalog.views.updateValue(text, forKey: name) == nil || isReplacing else {
                throw ModelRefusal(.objectExists)
            }
        case .dropView(let name):
            guard catalog.views.removeValue(forKey: name) != nil else {
                throw ModelRefusal(.objectNotFound)
            }
        case .renameView(let name, let other):
            guard let text = catalog.views.removeValue(forKey: name) else {
                throw ModelRefusal(.objectNotFound)
            }
            guard catalog.views.updateValue(text, forKey: other) == nil else {
                throw ModelRefusal(.objectExists)
            }
        }
        return nil
    }
}
