internal import MarbleArrow
internal import MarbleFiles
internal import MarbleQuery

/// A schema of Avro, JSON Schema or Kafka Connect. Types refer to each other by position, because they can be recursive.
struct MessageSchema {
    enum Kind {
        case null, boolean, int, long, float, double, bytes, string
        case fixed(size: Int)
        case enumeration([String])
        case array(Int)
        case map(Int)
        case union([Int])
        case record([(name: String, type: Int)])
    }

    static let depthMax: Int = 48
    /// A record takes three levels of JSON.
    static let textDepthMax: Int = 3 * depthMax
    /// Named types can expand exponentially. Further ones are stored as JSON text.
    private static let expandedTypeCountMax: Int = 10_000

    /// The message's type.
    var root: Int = 0
    var types: [(kind: Kind, logical: LogicalType?)] = []
    /// The former names of fields, by record and field.
    var aliases: [Int: [String: [String]]] = [:]
    /// The SQL types that a sink has named, by type.
    var declaredTypes: [Int: DeclaredType] = [:]

    /// A renamed field continues to fill the column of its former name.
    func name(of field: String, in record: Int, for destination: Destination) -> String {
        guard let former = aliases[record]?[field], !destination.has(field) else { return field }
        return former.first(where: destination.has) ?? field
    }

    /// Whether a union has several types other than null, and is therefore stored as text.
    func isMixed(_ branches: [Int]) -> Bool {
        branches.count { if case .null = types[$0].kind { false } else { true } } > 1
    }

    /// The type of a whole message. A union of records, as in a topic with several kinds of events, has the fields of all.
    func rootField(for destination: Destination = .unknown) -> ArrowField {
        var budget = Self.expandedTypeCountMax
        let branches = branches(of: root).map {
            field("", $0, destination, parents: [], budget: &budget)
        }
        guard branches.count != 1 else { return branches[0] }
        var fields: [ArrowField] = []
        for case .struct(let others) in branches.map(\.type) {
            fields = StreamWidening(addsFields: true).merge(fields, others)
        }
        return ArrowField("", fields.isEmpty ? .utf8 : .struct(fields))
    }

    /// The types of a union other than null, or else the type itself.
    private func branches(of type: Int) -> [Int] {
        guard case .union(let branches) = types[type].kind else { return [type] }
        return branches.filter { if case .null = types[$0].kind { false } else { true } }
    }

    private func field(
        _ name: String, _ type: Int, _ destination: Destination, parents: [Int], budget: inout Int
    ) -> ArrowField {
        var field = ArrowField(
            name, arrowType(type, destination, parents: parents, budget: &budget))
        let branches = branches(of: type)
        guard branches.count == 1 else { return field }
        var declared = declaredTypes[branches[0]]
        switch (types[branches[0]].logical, declared) {
        case (.zonedTime, _): declared = .timeWithZone
        case (.decimal, .hugeint): field.type = .decimal128(precision: 38, scale: 0)
        case (.decimal, .unsignedHugeint): field.type = DeclaredType.unsignedHugeintStorage
        default: break
        }
        if let declared, declared.isStored(as: field.type) {
            field.metadata[DeclaredType.metadataKey] = declared.name
        }
        return field
    }

    private func arrowType(
        _ type: Int, _ destination: Destination, parents: [Int], budget: inout Int
    ) -> ArrowType {
        budget -= 1
        guard budget > 0, parents.count < Self.depthMax, !parents.contains(type) else {
            return .utf8
        }
        if let logical = types[type].logical { return logical.arrowType }
        func child(_ other: Int, _ destination: Destination, named name: String = "item")
            -> ArrowField
        {
            field(name, other, destination, parents: parents + [type], budget: &budget)
        }
        switch types[type].kind {
        case .null, .string, .enumeration: return .utf8
        case .boolean: return .bool
        case .int: return .int32
        case .long: return .int64
        case .float: return .float32
        case .double: return .float64
        case .bytes, .fixed: return .binary
        case .array(let item): return .list(child(item, destination.item))
        case .map(let value): return .map(key: .utf8, value: child(value, destination.item).type)
        case .record(let fields):
            let children = fields.map {
                let name = name(of: $0.name, in: type, for: destination)
                return child($0.type, destination[name], named: name)
            }
            return fields.isEmpty ? .utf8 : .struct(children)
        case .union:
            let others = branches(of: type)
            return others.count == 1 ? child(others[0], destination).type : .utf8
        }
    }
}
