internal import MarbleArrow
internal import MarbleFiles

/// JSON as `marble import` reads it. Every format is translated to it, so all get the same conversions and checks.
struct RowText {
    static let byteCountMax: Int = 16 << 20
    private static let decimalByteCountMax: Int = 512
    private static let scaleMax: Int = 1000

    var bytes: [UInt8] = []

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

    mutating func append(string: Bytes) throws {
        guard let text = String(validating: string, as: UTF8.self) else {
            throw FileError("a string or the key is not UTF-8")
        }
        append(.text(text), .utf8)
    }

    mutating func append(integer: Int64, _ logical: LogicalType?) throws {
        guard case .temporal(let type) = logical else { return append(raw: String(integer)) }
        let isValid: Bool =
            switch type {
            case .date32: Int32(exactly: integer) != nil
            case .time32(let unit), .time64(let unit):
                (0..<86_400 * Int64(unit.perSecond)).contains(integer)
            default: true
            }
        guard isValid else { throw FileError("\(integer) is out of range for \(type)") }
        append(.int(integer), type)
    }

    mutating func append(binary: [UInt8], _ logical: LogicalType?) throws {
        guard case .decimal(_, let scale) = logical else { return append(.bytes(binary), .binary) }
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
