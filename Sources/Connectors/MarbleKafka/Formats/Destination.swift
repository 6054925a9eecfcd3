internal import MarbleArrow
internal import MarbleQuery

/// The column, or part of one, that receives a value. Like an Avro reader's schema, it decides how the value is presented.
final class Destination: Sendable {
    /// For a value without a column, or within JSON text.
    static let unknown: Destination = Destination(members: [:])

    let type: ArrowType
    let declaredType: DeclaredType?
    let isKey: Bool
    /// Whether the table follows its schemas. Otherwise a person has chosen the type, and values convert as in an import.
    private let evolves: Bool
    private let members: [String: Destination]
    private let element: Destination?

    init(members: [String: Destination]) {
        (type, declaredType, isKey, element) = (.null, nil, false, nil)
        (self.members, evolves) = (members, false)
    }

    convenience init(row table: TableDefinition?) {
        self.init(
            members: Self.members(
                table?.schema.fields ?? [], key: table?.keyNames ?? [],
                evolves: table?.addsColumns == true))
    }

    private init(_ field: ArrowField, isKey: Bool = false, evolves: Bool) {
        self.evolves = evolves
        (type, declaredType, self.isKey) = (field.type.valueType, field.declaredType, isKey)
        switch type {
        case .struct(let fields):
            (members, element) = (Self.members(fields, key: [], evolves: evolves), nil)
        case .map(let entries, _):
            (members, element) = (
                [:], entries.type.children.last.map { Destination($0, evolves: evolves) }
            )
        default:
            (members, element) = ([:], type.children.last.map { Destination($0, evolves: evolves) })
        }
    }

    private static func members(_ fields: [ArrowField], key: [String], evolves: Bool) -> [String:
        Destination]
    {
        let exact = fields.map {
            ($0.name, Destination($0, isKey: key.contains($0.name), evolves: evolves))
        }
        return Dictionary(exact + exact.map { ($0.lowercased(), $1) }) { first, _ in first }
    }

    /// For the items of a list, or the values of a map.
    var item: Destination { element ?? .unknown }

    subscript(name: String) -> Destination {
        members.isEmpty ? item : members[name] ?? members[name.lowercased()] ?? .unknown
    }

    func has(_ name: String) -> Bool { self[name] !== Self.unknown }

    var promotesStrings: Bool { evolves && type.isVariableLength && !type.isText }
    var promotesBytes: Bool { evolves && type.isText }
    var promotesFloats: Bool { evolves && type == .float64 }

    var isInterval: Bool {
        switch type {
        case .interval, .duration: true
        default: false
        }
    }
}
