package import MarbleArrow

/// A field that JSON has created without a value is a string field with a mark, until its first value gives it a type.
///
/// It isn't of the type `null`, so that other clients can already compare it with strings, and write them.
extension ArrowField {
    /// It lacks the prefix `marble.`, whose unknown keys earlier releases refuse.
    private static let untypedKey: String = "marble_untyped"

    init(untyped name: String) { self.init(name, .utf8, metadata: [Self.untypedKey: "true"]) }

    /// The type `null` occurs while a node assigns the type.
    package var isUntyped: Bool {
        type == .null || type == .utf8 && metadata[Self.untypedKey] != nil
    }

    package var hasUntypedParts: Bool {
        isUntyped || type.children.contains(where: \.hasUntypedParts)
    }

    /// An untyped field with the type of another one, and none of its other properties.
    func typed(as other: ArrowField) -> ArrowField {
        var field = self
        field.type = other.type.mappingFields { ArrowField($0.name, .null).typed(as: $0) }
        field.metadata[Self.untypedKey] = other.isUntyped ? other.metadata[Self.untypedKey] : nil
        return field
    }
}

extension ArrowType {
    /// Changes the fields of a struct, the items of a list, or the values of a map.
    func mappingFields(_ change: (ArrowField) -> ArrowField) -> ArrowType {
        switch self {
        case .struct(let fields): return .struct(fields.map(change))
        case .list(let item): return .list(change(item))
        case .largeList(let item): return .largeList(change(item))
        case .map(var entries, let isSorted):
            entries.type = .struct(valueFields.dropLast() + valueFields.suffix(1).map(change))
            return .map(entries: entries, keysSorted: isSorted)
        default: return self
        }
    }

    /// The field of this type that corresponds to one of another type.
    func counterpart(of field: ArrowField) -> ArrowField? {
        guard case .struct(let fields) = self else { return valueFields.last }
        return fields.position(matching: field.name).map { fields[$0] }
    }
}
