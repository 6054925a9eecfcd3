package import MarbleArrow
import MarbleQuery

/// Decides which changes of a column's type views can follow. Replicas apply these rules, so a change of them requires a new flag.
package enum TypeWidening {
    /// Whether two columns have the same type in Arrow and in SQL.
    package static func isSame(_ old: ArrowField, _ new: ArrowField) -> Bool {
        old.type == new.type && old.declaredType == new.declaredType
    }

    /// Whether a type is the same as another, or wider. As in SQL, `DOUBLE` counts as wider than any exact number.
    ///
    /// - Parameter mayOverflow: whether an exact number may have fewer digits before the point, as a sum has with a larger scale.
    package static func allows(_ old: ArrowField, _ new: ArrowField, mayOverflow: Bool = false)
        -> Bool
    {
        if isSame(old, new) || old.type == .null { return true }
        guard allows(old.declaredType, new.declaredType) else { return false }
        if let before = ExactType(old.type) {
            guard let after = ExactType(new.type) else {
                return new.type == .float64
                    || new.type == .float32 && before.limit <= 0x1p24 && before.scale == 0
            }
            return after.scale >= before.scale && (after.isSigned || !before.isSigned)
                && (mayOverflow || after.limit >= before.limit)
        }
        switch (old.type, new.type) {
        case (.float16, .float32), (.float16, .float64), (.float32, .float64), (.utf8, .largeUtf8),
            (.largeUtf8, .utf8), (.utf8View, .utf8), (.binary, .largeBinary),
            (.largeBinary, .binary),
            (.fixedSizeBinary, .binary), (.time32, .time64),
            (.date32, .timestamp(_, timezone: nil)):
            return true
        case (.timestamp(let before, let zone), .timestamp(let after, let other)):
            let units: [ArrowTimeUnit] = [.second, .millisecond, .microsecond, .nanosecond]
            return (zone == nil) == (other == nil) && units.drop { $0 != before }.contains(after)
        case (.list(let before), .list(let after)), (.largeList(let before), .largeList(let after)),
            (.largeList(let before), .list(let after)), (.map(let before, _), .map(let after, _)):
            return allows(before, after, mayOverflow: mayOverflow)
        case (.struct(let before), .struct(let after)):
            return before.allSatisfy { field in
                after.contains {
                    $0.name == field.name && allows(field, $0, mayOverflow: mayOverflow)
                }
            }
        default: return old.type == new.type
        }
    }

    private static func allows(_ old: DeclaredType?, _ new: DeclaredType?) -> Bool {
        switch (old, new) {
        case (.enumeration(let before)?, .enumeration(let after)?): Set(before).isSubset(of: after)
        case (.enumeration?, nil), (.json?, nil), (.uuid?, nil), (.hugeint?, nil), (nil, .hugeint?):
            true
        default: old == new
        }
    }

    /// The range of an integer or decimal type.
    private struct ExactType {
        /// No value has a larger magnitude.
        var limit: Double
        var scale: Int = 0
        var isSigned: Bool = true

        init?(_ type: ArrowType) {
            switch type {
            case .int8: limit = 0x1p7
            case .int16: limit = 0x1p15
            case .int32: limit = 0x1p31
            case .int64: limit = 0x1p63
            case .uint8: (limit, isSigned) = (0x1p8, false)
            case .uint16: (limit, isSigned) = (0x1p16, false)
            case .uint32: (limit, isSigned) = (0x1p32, false)
            case .uint64: (limit, isSigned) = (0x1p64, false)
            case .decimal32(let precision, let scale), .decimal64(let precision, let scale),
                .decimal128(let precision, let scale), .decimal256(let precision, let scale):
                limit = repeatElement(10.0, count: min(max(precision - scale, 0), 300)).reduce(1, *)
                self.scale = scale
            default: return nil
            }
        }
    }
}
