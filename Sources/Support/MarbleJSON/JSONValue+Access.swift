package import NIOCore

extension JSONValue {
    /// The member of an object; nil for other values and for absent members.
    package subscript(key: String) -> JSONValue? {
        guard case .object(let members) = self else { return nil }
        return members.first { $0.key == key }?.value
    }

    package var stringValue: String? {
        guard case .string(let value) = self else { return nil }
        return value
    }

    package var integerValue: Int64? {
        guard case .integer(let value) = self else { return nil }
        return value
    }

    package var numberValue: Double? {
        switch self {
        case .integer(let value): Double(value)
        case .largeInteger(let digits): Double(digits)
        case .number(let value): value
        default: nil
        }
    }

    package var booleanValue: Bool? {
        guard case .bool(let value) = self else { return nil }
        return value
    }

    /// The members of an object, in their order.
    package var members: [JSONMember]? {
        guard case .object(let members) = self else { return nil }
        return members
    }

    package var arrayValue: [JSONValue]? {
        guard case .array(let value) = self else { return nil }
        return value
    }
}

extension JSONObjectReader {
    /// Reads an object's text; no text at all, or nothing but blanks, counts as an object without members.
    package init(text: ByteBuffer, subject: String) throws(JSONError) {
        let isEmpty = text.readableBytesView.allSatisfy { [0x20, 0x09, 0x0A, 0x0D].contains($0) }
        let value =
            isEmpty ? JSONValue.object([]) : try JSONValue(parsing: text, subject: subject)
        try self.init(value, subject: subject)
    }

    package mutating func requiredString(_ key: String) throws(JSONError) -> String {
        guard let text = try string(key) else { throw missing(key) }
        return text
    }
}
