package import MarbleArrow

/// Decides the type that a column needs when the schema or the values of a stream change. No type loses a field or a digit.
///
/// A double doesn't hold every integer, so the conversion of the stored values must check them.
package struct StreamWidening {
    /// Has room for all 64-bit integers.
    private static let exactFraction: ArrowType = .decimal128(precision: 38, scale: 18)

    package let addsFields: Bool

    /// Whether strings can become binary values.
    var convertsText: Bool = true

    package init(addsFields: Bool) { self.addsFields = addsFields }

    /// A field that also holds the values of `other`. The parts of `field` for which there is none stay as they are.
    package func widen(_ field: ArrowField, for other: ArrowField) -> ArrowField {
        guard !field.isUntyped else { return other.isUntyped ? field : field.typed(as: other) }
        guard !other.isUntyped else { return field }
        var wider = field
        wider.type = widen(field.type, for: other.type)
        return wider
    }

    package func widen(_ type: ArrowType, for other: ArrowType) -> ArrowType {
        switch (type, other) {
        case (_, type): return type
        case (.struct(let fields), .struct(let others)): return .struct(merge(fields, others))
        case (.list, .list), (.largeList, .list), (.map, .map):
            return type.mappingFields { widen($0, for: other.valueFields.last ?? $0) }
        case (.utf8, .binary): return convertsText ? other : type
        case (.float32, .float64), (.date32, .timestamp(_, nil)): return other
        case (.timestamp(let unit, let zone), .timestamp(let finer, _))
        where finer.perSecond > unit.perSecond:
            return .timestamp(finer, timezone: zone)
        case (.time64(.microsecond), .time64), (.time32, .time64): return other
        default: return Self.widen(number: type, for: other)
        }
    }

    /// Widens the fields, and appends the new ones.
    package func merge(_ fields: [ArrowField], _ others: [ArrowField]) -> [ArrowField] {
        var merged = fields
        for other in others {
            if let position = merged.position(matching: other.name) {
                merged[position] = widen(merged[position], for: other)
            } else if addsFields {
                merged.append(other)
            }
        }
        return merged
    }

    /// The same widening with decimals where integers would become doubles.
    package static func keepingIntegers(of old: ArrowType, in new: ArrowType) -> ArrowType {
        guard case .struct(var fields) = new else {
            if old == .int64, new == .float64 { return exactFraction }
            return new.mappingFields { item in
                var exact = item
                exact.type = keepingIntegers(
                    of: old.valueFields.last?.type ?? item.type, in: item.type)
                return exact
            }
        }
        for (position, field) in old.children.enumerated() {
            fields[position].type = keepingIntegers(of: field.type, in: fields[position].type)
        }
        return .struct(fields)
    }

    private static func widen(number type: ArrowType, for other: ArrowType) -> ArrowType {
        guard let old = digits(of: type), let new = digits(of: other) else {
            let mixes =
                type.isSignedInteger && other.isFloat || type.isFloat && other.isSignedInteger
            return mixes ? .float64 : type
        }
        guard new.whole > old.whole || new.scale > old.scale else { return type }
        if type.isSignedInteger, other.isSignedInteger { return other }
        let scale = max(old.scale, new.scale)
        return .decimal128(precision: min(max(old.whole, new.whole) + scale, 38), scale: scale)
    }

    private static func digits(of type: ArrowType) -> (whole: Int, scale: Int)? {
        switch type {
        case .int8: (3, 0)
        case .int16: (5, 0)
        case .int32: (10, 0)
        case .int64: (19, 0)
        case .decimal128(let precision, let scale): (precision - scale, scale)
        default: nil
        }
    }

    // MARK: Values without a schema

    /// A field that also holds JSON values, whose syntax has been checked. Values of another kind have no effect.
    ///
    /// - Parameter infer: returns the type of a new or untyped field.
    func widen(_ field: ArrowField, for given: [Bytes], infer: ([Bytes]) -> ArrowType) -> ArrowField
    {
        let values = given.filter { $0[0] != UInt8(ascii: "n") }
        guard !values.isEmpty else { return field }
        guard !field.isUntyped else { return field.typed(as: ArrowField("", infer(values))) }
        var wider = field
        switch field.type {
        case .struct(var fields):
            for (name, members) in Self.members(of: values) {
                if let position = fields.position(matching: name) {
                    fields[position] = widen(fields[position], for: members, infer: infer)
                } else if addsFields, fields.count < ValueProfile.fieldCountMax {
                    fields.append(ArrowField(name, infer(members)))
                }
            }
            wider.type = .struct(fields)
        case .list, .largeList:
            let items = values.flatMap { JSONMessage.items(of: $0) ?? [] }
            wider.type = field.type.mappingFields { widen($0, for: items, infer: infer) }
        case .map:
            let items = Self.members(of: values).flatMap(\.values)
            wider.type = field.type.mappingFields { widen($0, for: items, infer: infer) }
        // A decimal with fewer digits was chosen by a person or a schema.
        case .int8, .int16, .int32, .int64, .float32, .decimal128(38, _):
            wider.type = Self.widen(field.type, forNumbersIn: values)
        case .date32, .timestamp:
            guard let reader = try? ValueReader(field.type, ValueConventions()) else { break }
            let builder = ArrowColumnBuilder(field.type)
            let others = values.filter { (try? reader.append(json: $0, to: builder)) == nil }
            if !others.isEmpty { wider.type = widen(field.type, for: infer(others)) }
        default: break
        }
        return wider
    }

    /// The values other than null of the objects' members, in the order of their first appearance.
    static func members(of objects: [Bytes]) -> [(name: String, values: [Bytes])] {
        var groups: [(name: String, values: [Bytes])] = []
        var positions: [String: Int] = [:]
        for object in objects {
            for (name, value) in (try? JSONMessage.members(of: object)) ?? []
            where value[0] != UInt8(ascii: "n") {
                if let position = positions[name] {
                    groups[position].values.append(value)
                } else {
                    positions[name] = groups.count
                    groups.append((name, [value]))
                }
            }
        }
        return groups
    }

    private static func widen(_ type: ArrowType, forNumbersIn values: [Bytes]) -> ArrowType {
        guard let reader = try? ValueReader(type, ValueConventions()) else { return type }
        let builder = ArrowColumnBuilder(type)
        var (profile, fits) = (NumberProfile(), true)
        for value in values {
            guard let number = WrittenNumber(value, mark: .point) else { continue }
            var extended = profile
            extended.add(number)
            guard extended.type != nil else { continue }
            profile = extended
            fits = fits && (try? reader.append(json: value, to: builder)) != nil
        }
        guard !fits, var needed = profile.type else { return type }
        if case .decimal128 = type, profile.magnitudeMax + profile.scaleMax <= 38 {
            needed = .decimal128(precision: 38, scale: profile.scaleMax)
        }
        // Spare digits avoid another change for each longer fraction.
        if case .decimal128(_, let scale) = needed, (1...18).contains(scale),
            profile.magnitudeMax <= 20, type.isSignedInteger
        {
            return exactFraction
        }
        return StreamWidening(addsFields: false).widen(type, for: needed)
    }
}

extension ArrowType {
    fileprivate var isSignedInteger: Bool { [.int8, .int16, .int32, .int64].contains(self) }
}
