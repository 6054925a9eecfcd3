#if canImport(FoundationEssentials)
    public import FoundationEssentials
#else
    public import Foundation
#endif

extension ArrowColumnBuilder {
    /// Appends a point in time to a column of timestamps or dates, rounded to its unit.
    public func append(_ value: Date) {
        do throws(RowCodingError) {
            append(signed: try value.count(for: type.valueType))
        } catch {
            refuse(error.flaw)
        }
    }

    /// Appends a duration to a duration column, rounded to the column's unit.
    public func append(_ value: Duration) { append(whole: value) }

    /// Appends a number to a decimal or integer column, which must represent it exactly.
    public func append(_ value: Decimal) { append(whole: value) }

    /// Appends a UUID to a string or binary column.
    public func append(_ value: UUID) { append(whole: value) }

    /// Appends bytes as `append(bytes:)` does.
    public func append(_ value: Data) {
        value.withUnsafeBytes { append(bytes: $0) }
    }

    private func append<Value: RowWholeValue>(whole value: Value) {
        let type = type.valueType
        do {
            guard let made = try value.value(for: type), let fitting = RowValue.fitting(made, type)
            else { return refuse(kind: "\(Value.self)") }
            append(fitting)
        } catch {
            refuse((error as? RowCodingError)?.flaw ?? "\(error)")
        }
    }
}

/// Points in time: timestamps, which are taken as UTC if they have no time zone, and dates, whose midnight it is.
extension Date: ArrowConvertible {
    public static func canRead(_ type: ArrowType) -> Bool {
        switch type {
        case .timestamp, .date32, .date64: true
        default: false
        }
    }

    public static func read(_ array: ArrowArray, at row: Int) -> Date {
        guard let date = Date(count: array.int64(at: row), of: array.type) else {
            array.wrongType("Date")
        }
        return date
    }

    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, columnType, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension Duration: ArrowConvertible {
    public static func canRead(_ type: ArrowType) -> Bool {
        if case .duration = type { true } else { false }
    }

    public static func read(_ array: ArrowArray, at row: Int) -> Duration {
        guard let duration = Duration(.int(array.int64(at: row)), of: array.type) else {
            array.wrongType("Duration")
        }
        return duration
    }

    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, columnType, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

/// Exact numbers of up to 38 digits.
extension Decimal: ArrowConvertible {
    public static func canRead(_ type: ArrowType) -> Bool {
        switch type {
        case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale):
            // Of a Decimal's exponents.
            (-127...127).contains(scale)
        default: false
        }
    }

    public static func read(_ array: ArrowArray, at row: Int) -> Decimal {
        let unscaled = array.decimal128(at: row)
        let scale =
            switch array.type {
            case .decimal32(_, let scale), .decimal64(_, let scale), .decimal128(_, let scale):
                scale
            default: array.wrongType("Decimal")
            }
        let significand =
            UInt64(exactly: unscaled.magnitude).map { Decimal($0) }
            ?? Decimal(string: "\(unscaled.magnitude)") ?? .nan
        return Decimal(
            sign: unscaled < 0 ? .minus : .plus, exponent: -scale, significand: significand)
    }

    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, columnType, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension UUID: ArrowConvertible {
    public static func canRead(_ type: ArrowType) -> Bool {
        type == .fixedSizeBinary(byteWidth: 16)
    }

    public static func read(_ array: ArrowArray, at row: Int) -> UUID {
        array.withBytes(at: row) { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }
    }

    public static func arrowField(_ name: String) -> ArrowField {
        var field = ArrowField(name, .fixedSizeBinary(byteWidth: 16), nullable: false)
        field.extensionName = "arrow.uuid"
        field.extensionMetadata = ""
        return field
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}

extension Data: ArrowConvertible {
    public static func canRead(_ type: ArrowType) -> Bool {
        [UInt8].canRead(type) && !type.isNested
    }

    public static func read(_ array: ArrowArray, at row: Int) -> Data {
        array.withBytes(at: row) { Data($0) }
    }

    public static func arrowField(_ name: String) -> ArrowField {
        ArrowField(name, .binary, nullable: false)
    }

    public func append(to column: ArrowColumnBuilder) { column.append(self) }
}
