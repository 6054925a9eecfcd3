package import MarbleArrow

/// One value of a parameter, with its own type.
///
/// A union column lets each row of parameters have another type: its value is that of its member.
package struct SQLParameter {
    package private(set) var value: ArrowValue
    /// Neither a union, a dictionary nor run-end encoded, unless the value is null.
    package private(set) var field: ArrowField

    init(_ value: ArrowValue, _ field: ArrowField) {
        (self.value, self.field) = (value, field)
        while true {
            switch (self.value, self.field.type) {
            case (.union(let typeID, let member), .union(let union)):
                guard let position = union.position(ofTypeID: typeID) else { return }
                (self.value, self.field) = (member, union.fields[position])
            case (_, .dictionary(_, let type, _)): self.field.type = type
            case (_, .runEndEncoded(_, let values)): self.field = values
            default: return
            }
        }
    }

    /// The value of the parameter at a position, in a row of parameters.
    package init(_ position: Int, row: Int, of parameters: ArrowRecordBatch) {
        self.init(parameters.columns[position].value(at: row), parameters.schema.fields[position])
    }

    /// Whether this is a duration or an interval that is finer than the microseconds of SQL's `INTERVAL`.
    package var isFinerThanInterval: Bool {
        switch (value, field.type) {
        case (.int(let count), .duration(.nanosecond)): count % 1000 != 0
        case (.interval(let interval), _): interval.nanoseconds % 1000 != 0
        default: false
        }
    }
}
