package import MarbleArrow

/// Replaces the values of some fields of a column, at any depth, and keeps the rest.
package struct LeafConversion<Failure: Error>: Sendable {
    /// Converts a value that isn't null.
    package typealias Step = @Sendable (ArrowValue) throws(Failure) -> ArrowValue

    /// The column with the types of the new values.
    package let field: ArrowField
    private let step: Step?
    private let children: [LeafConversion?]

    /// Nil if no field needs a conversion.
    ///
    /// - Parameter plan: returns the step of a field without children, and may change the field's type to that of its results.
    package init?(_ field: ArrowField, _ plan: (inout ArrowField) -> Step?) {
        var field: ArrowField = field
        let fields: [ArrowField] = field.type.children
        children = fields.map { LeafConversion($0, plan) }
        step = fields.isEmpty ? plan(&field) : nil
        guard step != nil || children.contains(where: { $0 != nil }) else { return nil }
        if step == nil {
            field.type = field.type.with(children: zip(children, fields).map { $0?.field ?? $1 })
        }
        self.field = field
    }

    /// The converted values, for the caller to finish. What lies under a null is neither converted nor kept.
    ///
    /// - Parameter row: is the row of the value that was refused, if this throws.
    package func convert(_ array: ArrowArray, row: inout Int) throws(Failure) -> ArrowColumnBuilder
    {
        let builder = ArrowColumnBuilder(field.type, expectedCount: array.length)
        for position in 0..<array.length {
            row = position
            builder.append(try convert(array.value(at: position)))
        }
        return builder
    }

    private func convert(_ value: ArrowValue) throws(Failure) -> ArrowValue {
        if case .null = value { return value }
        if let step { return try step(value) }
        switch (value, field.type) {
        case (.list(let items), _):
            return .list(try items.map { (item) throws(Failure) in try convert(item, inChild: 0) })
        case (.structure(let values), _):
            return .structure(
                try values.indices.map { (position) throws(Failure) in
                    try convert(values[position], inChild: position)
                })
        case (.map(let entries), _):
            guard let pair = children[0] else { return value }
            return .map(
                try entries.map { (entry) throws(Failure) in
                    ArrowValue.Entry(
                        key: try pair.convert(entry.key, inChild: 0),
                        value: try pair.convert(entry.value, inChild: 1))
                })
        case (.union(let typeID, let member), .union(let union)):
            guard let position = union.position(ofTypeID: typeID) else { return value }
            return .union(typeID: typeID, try convert(member, inChild: position))
        default: return value
        }
    }

    private func convert(_ value: ArrowValue, inChild position: Int) throws(Failure) -> ArrowValue {
        guard let child = children[position] else { return value }
        return try child.convert(value)
    }
}
