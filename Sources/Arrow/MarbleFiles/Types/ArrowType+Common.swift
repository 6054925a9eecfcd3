internal import MarbleArrow

extension ArrowType {
    /// The type for a column that has this type in one file and `other` in another. Each value is checked against it.
    func common(with other: ArrowType) -> ArrowType {
        switch (self, other) {
        case (_, self), (_, .null): return self
        case (.null, _): return other
        case (.timestamp(let unit, let zone), .timestamp(let otherUnit, _)):
            return .timestamp(
                unit.perSecond > otherUnit.perSecond ? unit : otherUnit, timezone: zone)
        case (.date32, .timestamp): return other
        case (.time32, .time64): return other
        case (.duration(let unit), .duration(let otherUnit)):
            return unit.perSecond > otherUnit.perSecond ? self : other
        case (.decimal128(_, let scale), .decimal128(_, let otherScale)):
            return .decimal128(precision: 38, scale: max(scale, otherScale))
        case (.decimal128(_, let scale), _) where other.isInteger:
            return .decimal128(precision: 38, scale: scale)
        case (_, .decimal128) where isInteger: return other.common(with: self)
        case (.list(let item), .list(let otherItem)):
            return .list(of: item.type.common(with: otherItem.type))
        case (.struct(var fields), .struct(let others)):
            for field in others {
                if let position = fields.firstIndex(where: { $0.name == field.name }) {
                    fields[position].type = fields[position].type.common(with: field.type)
                } else {
                    fields.append(field)
                }
            }
            return .struct(fields.map { ArrowField($0.name, $0.type) })
        default:
            if isInteger, other.isInteger { return .int64 }
            if isInteger || isFloat, other.isInteger || other.isFloat { return .float64 }
            return other.isText && !isText ? other : self
        }
    }

    private var isInteger: Bool {
        [.int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64].contains(self)
    }

    var isFloat: Bool { self == .float16 || self == .float32 || self == .float64 }
}
