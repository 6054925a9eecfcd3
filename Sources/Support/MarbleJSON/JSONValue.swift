internal import MarbleArrow

/// A JSON value (RFC 8259). Whole numbers are kept exactly.
package enum JSONValue: Sendable, Equatable {
    case null
    case bool(Bool)
    case integer(Int64)
    /// A whole number that doesn't fit into 64 bits with a sign, as its digits.
    case largeInteger(String)
    case number(Double)
    case string(String)
    case array([JSONValue])
    case object([JSONMember])

    /// What it is, in words for messages.
    package var kind: String {
        switch self {
        case .null: "null"
        case .bool: "a boolean"
        case .integer: "an integer"
        case .largeInteger: "an integer of more than 64 bits"
        case .number: "a number"
        case .string: "a string"
        case .array: "an array"
        case .object: "an object"
        }
    }

    /// The text in quotes, with everything escaped that has to be.
    package static func quoted(_ text: String) -> String { JSONText.quoted(text) }
}

/// A key and its value in a JSON object.
package struct JSONMember: Sendable, Equatable {
    package var key: String
    package var value: JSONValue

    package init(_ key: String, _ value: JSONValue) {
        self.key = key
        self.value = value
    }
}
