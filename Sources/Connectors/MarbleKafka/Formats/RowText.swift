internal import MarbleArrow
internal import MarbleFiles

/// JSON as `marble import` reads it. Every format is translated to it, so all get the same conversions and checks.
struct RowText {
    static let byteCountMax: Int = 16 << 20
    private static let decimalByteCountMax: Int = 512
    private static let scaleMax: Int = 1000

    var bytes: [UInt8] = []
    private(set) var hasTruncatedTimes: Bool = false

    mutating func append(raw text: String) { bytes.append(contentsOf: text.utf8) }
    mutating func append(raw text: Bytes) { bytes.append(contentsOf: text) }
    mutating func append(_ value: ArrowValue, _ type: ArrowType) {
        JSONMessage.append(value, type, to: &bytes)
    }

    /// Precedes an item of the open array.
    mutating func separate() {
        if bytes.last != UInt8(ascii: "["), bytes.last != UInt8(ascii: "{") {
            bytes.append(UInt8(ascii: ","))
        }
    }

    /// Precedes a value of the open object.
    mutating func append(name: String) {
        separate()
        if !name.utf8.contains(where: JSONText.needsEscape) {
            bytes.append(UInt8(ascii: "\""))
            append(raw: name)
            bytes.append(UInt8(ascii: "\""))
        } else {
            append(.text(name), .utf8)
        }
        bytes.append(UInt8(ascii: ":"))
    }

    mutating func append(members: [JSONMessage.Member]) {
        for member in members {
            append(name: member.name)
            append(raw: member.value)
        }
    }

    mutating func append(
        string: Bytes, _ logical: LogicalType? = nil, for destination: Destination = .unknown
    ) throws {
        guard let text = String(validating: string, as: UTF8.self) else {
            throw FileError("a string or the key is not UTF-8")
        }
        append(text: text, logical, for: destination)
    }

    mutating func append(text: String, _ logical: LogicalType?, for destination: Destination) {
        guard !destination.promotesStrings else { return append(.bytes(Array(text.utf8)), .binary) }
        let value =
            logical == nil
            ? text : DebeziumTime.text(iso: text, for: destination, truncates: &hasTruncatedTimes)
        append(.text(value), .utf8)
    }

    /// A double column receives the value that a stored float gets when its column widens.
    mutating func append(float: Float, for destination: Destination) {
        append(.double(Double(float)), destination.promotesFloats ? .float64 : .float32)
    }

    mutating func append(double: Double, _ logical: LogicalType?, for destination: Destination)
        throws
    {
        guard destination.isInterval, let count = Int64(exactly: double.rounded()) else {
            return append(.double(double), .float64)
        }
        try append(integer: count, logical, for: destination)
    }

    mutating func append(integer: Int64, _ logical: LogicalType?, for destination: Destination)
        throws
    {
        switch logical {
        case .duration(let unit) where destination.isInterval:
            append(.interval(DebeziumTime.interval(integer, unit)), .interval(.monthDayNano))
        // A schema can add a logical type to a field that already has a column.
        case .temporal(let type) where destination.type != .int64 && destination.type != .int32:
            try append(time: integer, type, for: destination)
        default: append(raw: String(integer))
        }
    }

    private mutating func append(time: Int64, _ type: ArrowType, for destination: Destination)
        throws
    {
        if let infinity = DebeziumTime.infinity(time, of: type) {
            return append(.text(infinity.text), .utf8)
        }
        switch (type, destination.type) {
        case (.date32, _) where Int32(exactly: time) == nil:
            throw FileError("\(time) is out of range for \(type)")
        case (.time32(let unit), .time64), (.time64(let unit), .time64):
            guard (0...86_400 * unit.perSecond).contains(time) else {
                throw FileError(
                    "a time is negative or after 24:00, which TIME can't hold; change the column's type to VARCHAR or INTERVAL"
                )
            }
        default: break
        }
        append(.int(time), type)
    }

    mutating func append(
        binary: [UInt8], _ logical: LogicalType?, for destination: Destination = .unknown
    ) throws {
        guard case .decimal(_, let scale) = logical else {
            // Avro promotes bytes to strings.
            let text = destination.promotesBytes ? String(validating: binary, as: UTF8.self) : nil
            return append(
                text.map(ArrowValue.text) ?? .bytes(binary), text == nil ? .binary : .utf8)
        }
        guard (1...Self.decimalByteCountMax).contains(binary.count),
            scale.magnitude <= Self.scaleMax
        else {
            throw FileError("a decimal is empty, or has too many digits")
        }
        let isNegative: Bool = binary[0] >= 0x80
        // The least significant digit is first.
        var digits: [UInt8] = [0]
        for (index, byte) in binary.enumerated() {
            var carry: Int =
                isNegative ? Int(~byte) + (index == binary.count - 1 ? 1 : 0) : Int(byte)
            for place in digits.indices {
                carry += Int(digits[place]) * 256
                (digits[place], carry) = (UInt8(carry % 10), carry / 10)
            }
            while carry > 0 {
                digits.append(UInt8(carry % 10))
                carry /= 10
            }
        }
        if scale < 0, digits != [0] {
            digits.insert(contentsOf: repeatElement(0, count: -scale), at: 0)
        }
        while digits.count <= scale { digits.append(0) }
        if isNegative { append(raw: "-") }
        for place in digits.indices.reversed() {
            bytes.append(UInt8(ascii: "0") + digits[place])
            if place == scale, scale > 0 { append(raw: ".") }
        }
    }
}

extension [JSONMessage.Member] {
    /// Nil if the member is absent or null. Like a column's name, the name may differ in case.
    subscript(name: String) -> Bytes? {
        let member: Element? =
            first { $0.name == name } ?? first { $0.name.lowercased() == name.lowercased() }
        return member?.value.first == UInt8(ascii: "n") ? nil : member?.value
    }
}
