internal import MarbleFlight
internal import MarbleProtobuf
internal import NIOCore

/// The fields of a small message. Of a field that comes again, the last value counts, and all of them in `repeated`.
struct ProtobufFields: Sendable {
    private var repeated: [UInt64: [ByteBuffer]] = [:]
    private var repeatedNumbers: [UInt64: [UInt64]] = [:]

    init(_ message: ByteBuffer) throws(FlightError) {
        var reader = ProtobufReader(message, type: "Flight SQL")
        while let field = try reader.nextField() {
            switch field.type {
            case .bytes: repeated[field.number, default: []].append(try reader.bytes(field.type))
            case .varint:
                repeatedNumbers[field.number, default: []].append(try reader.unsigned(field.type))
            case .fixed32, .fixed64: try reader.skip(field.type)
            }
        }
    }

    /// Empty if there are none.
    func bytes(_ number: UInt64) -> ByteBuffer { repeated[number]?.last ?? ByteBuffer() }
    func number(_ number: UInt64) -> UInt64? { repeatedNumbers[number]?.last }

    /// Text; empty if there is none.
    func text(_ number: UInt64) throws(FlightError) -> String {
        try optionalText(number) ?? ""
    }

    func optionalText(_ number: UInt64) throws(FlightError) -> String? {
        try repeated[number]?.last.map(Self.text)
    }

    func texts(_ number: UInt64) throws(FlightError) -> [String] {
        try repeated[number, default: []].map(Self.text)
    }

    func messages(_ number: UInt64) throws(FlightError) -> [ProtobufFields] {
        try repeated[number, default: []].map(ProtobufFields.init)
    }

    /// Numbers of a repeated field, packed or not.
    func numberList(_ number: UInt64) throws(FlightError) -> [UInt64] {
        var list = repeatedNumbers[number] ?? []
        for packed in repeated[number] ?? [] {
            var reader = ProtobufReader(packed, type: "Flight SQL")
            var rest = packed.readableBytes
            while rest > 0 {
                let value = try reader.varint()
                rest -= max((63 - (value | 1).leadingZeroBitCount) / 7 + 1, 1)
                list.append(value)
            }
        }
        return list
    }

    private static func text(_ bytes: ByteBuffer) throws(FlightError) -> String {
        guard let text = String(validating: bytes.readableBytesView, as: UTF8.self) else {
            throw FlightError(.invalidArgument, "a string in a Flight SQL message isn't UTF-8")
        }
        return text
    }
}
