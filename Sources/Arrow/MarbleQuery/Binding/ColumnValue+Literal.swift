import MarbleArrow

extension ColumnValue {
    /// What a value is beside a column's; nil if they can't be compared.
    init?(_ value: LiteralValue, of field: ArrowField) {
        let type = field.type
        switch (ValueKind(type), value) {
        case (.bool, .bool(let value)): self = .number(.at(ArrowInt256(value ? 1 : 0)))
        case (.bool, .text(let text)):
            guard let value = LiteralText.bool(text) else { return nil }
            self = .number(.at(ArrowInt256(value ? 1 : 0)))
        case (.number(let scale), .number(let number)): self = .number(number.place(scale: scale))
        case (.number(let scale), .text(let text)):
            guard let number = LiteralText.number(text) else { return nil }
            self = .number(number.place(scale: scale))
        case (.float, .number(let number)): self = .number(.init(nearest: number, type))
        case (.float, .text(let text)):
            if let number = LiteralText.number(text) {
                self = .number(.init(nearest: number, type))
            } else if let value = LiteralText.specialFloat(text), let all = type.numbers {
                // The last number is that of not-a-number, infinity's comes before it.
                let infinity = all.upper.predecessor
                self = .number(
                    .at(value.isNaN ? all.upper : value > 0 ? infinity : infinity.negated))
            } else {
                return nil
            }
        case (.moment(let unit), .moment(let count)), (.time(let unit), .time(let count)):
            self = .number(.init(count, unit: unit))
        case (.moment(let unit), .text(let text)):
            if let infinity = InfiniteTime(text.utf8)?.value(in: type) {
                self = .number(.at(ArrowInt256(Int128(infinity))))
                return
            }
            guard let count = TimeText.moment(text) else { return nil }
            // A date is compared with dates, so that no time of day is overlooked.
            if case .timestamp = type {} else if count % TimeText.day != 0 { return nil }
            self = .number(.init(count, unit: unit))
        case (.time(let unit), .text(let text)):
            guard let count = TimeText.time(text) else { return nil }
            self = .number(.init(count, unit: unit))
        case (.duration(let unit), .text(let text)):
            guard let count = TimeText.duration(text) else { return nil }
            self = .number(.init(count, unit: unit))
        case (.text, .text(let text)):
            let stored: String? =
                switch field.declaredType {
                // Any other text is compared as it is, such as a prefix that bounds a range.
                case .uuid: UUIDText.canonical(text) ?? text
                case .timeWithZone: ZonedTime(text)?.text
                default: text
                }
            guard let stored else { return nil }
            self = .bytes(Array(stored.utf8))
        case (.binary, .bytes(let bytes)): self = .bytes(bytes)
        case (.binary, .text(let text)):
            let uuid = type == .fixedSizeBinary(byteWidth: 16) ? BinaryText.uuid(text) : nil
            let isUUID = field.extensionName == "arrow.uuid"
            guard let bytes = uuid ?? (isUUID ? nil : BinaryText.bytes(of: text)) else {
                return nil
            }
            self = .bytes(bytes)
        default: return nil
        }
    }

    /// How values are written that a column can be compared with.
    static func advice(_ field: ArrowField) -> String {
        switch ValueKind(field.type) {
        case .bool: "write true or false"
        case .number: "write a number such as 1.5"
        case .float: "write a number such as 1.5, or 'Infinity' or 'NaN'"
        case .moment:
            if case .timestamp = field.type {
                "write a timestamp such as '2026-01-31 12:00:00.5+02:00'"
            } else {
                "write a date such as '2026-01-31', or timestamp '2026-01-31 12:00:00'"
            }
        case .time: "write a time of day such as '12:00:00.5'"
        case .duration: "write a duration such as '90 s' or '36:00:00'"
        case .text:
            field.declaredType == .timeWithZone
                ? "write a time with an offset such as '12:00:00+02:00'"
                : "write a string in single quotes"
        case .binary:
            field.extensionName == "arrow.uuid"
                ? "write a UUID such as '550e8400-e29b-41d4-a716-446655440000'"
                : "write bytes such as x'00FF'"
        case .unordered: "it supports only is null and is not null"
        }
    }
}

extension NumberPlace {
    /// The number of the float of a column's type that is nearest. If all of them are nearer to zero,
    /// it lies before infinity.
    fileprivate init(nearest number: ExactNumber, _ type: ArrowType) {
        let (place, infinity): (Int64, Int64) =
            switch type {
            case .float16:
                (
                    Int64(
                        FloatOrder.number(
                            bits: Int16(bitPattern: number.double.halfPrecisionBits),
                            infinity: FloatOrder.halfInfinity)), Int64(FloatOrder.halfInfinity)
                )
            case .float32:
                (Int64(FloatOrder.number(number.float)), Int64(FloatOrder.floatInfinity))
            default: (FloatOrder.number(number.double), FloatOrder.doubleInfinity)
            }
        self =
            switch place {
            case infinity: .after(ArrowInt256(Int128(infinity - 1)))
            case -infinity: .after(ArrowInt256(Int128(-infinity)))
            default: .at(ArrowInt256(Int128(place)))
            }
    }

    /// Where so many nanoseconds are among whole numbers of a unit.
    fileprivate init(_ count: Int128, unit: Int128) {
        let (quotient, rest) = count.quotientAndRemainder(dividingBy: unit)
        self =
            rest == 0
            ? .at(ArrowInt256(quotient)) : .after(ArrowInt256(rest < 0 ? quotient - 1 : quotient))
    }
}
