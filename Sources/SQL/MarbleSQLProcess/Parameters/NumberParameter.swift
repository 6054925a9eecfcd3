internal import Foundation
package import MarbleArrow
internal import MarbleFlight

/// A parameter beside integers or decimals that accepts any number.
///
/// It is announced as a double, the only type to which Arrow's JDBC driver converts every number with its fraction: the driver
/// truncates to an integer type, and accepts only a `BigDecimal` of the same scale for a decimal type. Drivers send the field's
/// metadata back with the values, which then mean what their digits mean as literals. Arithmetic therefore stays exact, and
/// integers reach keys and indexes.
package struct NumberParameter: Equatable {
    /// A value is refused if it is too large for a double to have kept this many decimal places. Nil if rounding such a value
    /// can't change the result.
    var exactScale: Int?

    /// A decimal number of this many significant digits survives the conversion to a double.
    static let digitCountMax: Int = 15
    /// Keeps the number of decimal types below that of a union's members.
    private static let scaleMax: Int = 20
    private static let metadataKey: String = "marble.number_scale"
    private static let anyScale: String = "any"

    func field(named name: String) -> ArrowField {
        var field = ArrowField(name, .float64)
        field.metadata[Self.metadataKey] = exactScale.map { "\($0)" } ?? Self.anyScale
        return field
    }

    /// The parameters, with integers or decimals in place of the doubles that were announced for them.
    package static func restore(in rows: ArrowRecordBatch) throws -> ArrowRecordBatch {
        var (fields, columns): ([ArrowField], [ArrowArray]) = (rows.schema.fields, rows.columns)
        for (position, field) in rows.schema.fields.enumerated() where field.type == .float64 {
            guard let scale = field.metadata[metadataKey] else { continue }
            let parameter = NumberParameter(exactScale: UInt8(scale).map { Int($0) })
            guard parameter.exactScale != nil || scale == anyScale else {
                throw FlightError(
                    .invalidArgument,
                    "parameter \(position + 1) has invalid metadata \(metadataKey); send the announced field, or one without metadata"
                )
            }
            let values = try [Double?](rows.columns[position])
            for case let value? in values where parameter.mayBeRounded(value) {
                throw FlightError(
                    .invalidArgument,
                    "parameter \(position + 1) was sent as a DOUBLE, which may have rounded \(value); give it an exact type in the statement, such as CAST(? AS BIGINT) or CAST(? AS DECIMAL(38, 2))"
                )
            }
            let exact: ArrowArray = try column(of: values)
            (fields[position], columns[position]) = (ArrowField(field.name, exact.type), exact)
        }
        return try ArrowRecordBatch(
            schema: ArrowSchema(fields, metadata: rows.schema.metadata), columns: columns)
    }

    private func mayBeRounded(_ value: Double) -> Bool {
        // A literal beyond the exact types is a double too.
        guard let exactScale, abs(value) < 1e39 else { return false }
        let digitCount = max(Self.digitCountMax - exactScale, 0)
        return abs(value) >= (exactScale == 0 ? 0x1p53 : pow(10, Double(digitCount)))
    }

    /// A union if the literals' types differ, so that no value depends on the others of its batch.
    private static func column(of values: [Double?]) throws -> ArrowArray {
        var types: [ArrowType] = []
        let members: [(typeID: Int, value: ArrowValue)] = values.map { number in
            guard let (value, type) = number.map(literal) else { return (0, .null) }
            if let known = types.firstIndex(of: type) { return (known, value) }
            types.append(type)
            return (types.count - 1, value)
        }
        let isMixed: Bool = types.count > 1
        let type: ArrowType =
            isMixed
            ? .union(ArrowUnionType(.dense, types.map { ArrowField("\($0)", $0) }))
            : types.first ?? .int64
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("", type)]))
        for (typeID, value) in members {
            rows.columns[0].append(isMixed ? ArrowValue.union(typeID: Int8(typeID), value) : value)
        }
        return try rows.makeBatch().columns[0]
    }

    /// The shortest decimal number that converts to a double. A value with more digits, such as a third, remains a double.
    private static func literal(_ value: Double) -> (ArrowValue, ArrowType) {
        if let integer = Int64(exactly: value) { return (.int(integer), .int64) }
        let parts: [Substring] = value.description.split(separator: "e")
        let places: [Substring] = parts[0].split(separator: ".")
        let exponent: Int = parts.dropFirst().first.flatMap { Int($0) } ?? 0
        let scale: Int = (places.dropFirst().first?.count ?? 0) - exponent
        guard (1...scaleMax).contains(scale), let digits = Int128(places.joined()),
            case let digitCount = String(digits.magnitude).utf8.count, digitCount <= digitCountMax
        else { return (.double(value), .float64) }
        // DuckDB multiplies decimals of up to 18 digits in 64 bits, which the digits of a computed rate would overflow.
        let precision: Int = max(digitCount, scale + 1, scale > 6 ? 19 : 0)
        return (.decimal(ArrowInt256(digits)), .decimal128(precision: precision, scale: scale))
    }
}
