package import MarbleArrow

/// A SQL type that Arrow lacks. A field stores its values as another type, and names the SQL type in its metadata.
package enum DeclaredType: Sendable, Equatable {
    /// Lowercase text with hyphens, which sorts like the UUIDs.
    case uuid
    /// Text, as it was written.
    case json
    /// The text of one of the labels, which are in their order.
    case enumeration([ExactText])
    /// The text of a `ZonedTime`.
    case timeWithZone
    /// All 128 bits of a `decimal128(38, 0)`.
    case hugeint
    /// A `decimal256(39, 0)`.
    case unsignedHugeint
    /// DuckDB's bytes: a header of three with the sign and the length, and the big-endian magnitude.
    case bignum
    /// DuckDB's bytes: the number of padding bits, and the padded bits.
    case bit
    /// Well-known binary.
    case geometry
    /// A struct whose fields have no names in SQL.
    case tuple

    /// The key in a field's metadata.
    package static let metadataKey: String = "marble.sql_type"
    package static let unsignedHugeintStorage: ArrowType = .decimal256(precision: 39, scale: 0)

    private static let plainTypes: [DeclaredType] = [
        .uuid, .json, .timeWithZone, .hugeint, .unsignedHugeint, .bignum, .bit, .geometry, .tuple,
    ]

    /// Reads the result of `name`; nil for any other text.
    package init?(name: String) {
        if let labels = Self.labels(in: name) {
            self = .enumeration(labels)
        } else if let plain = Self.plainTypes.first(where: { $0.name == name }) {
            self = plain
        } else {
            return nil
        }
    }

    /// The type as the metadata and SQL spell it.
    package var name: String {
        switch self {
        case .uuid: "UUID"
        case .json: "JSON"
        case .enumeration(let labels):
            "ENUM(\(labels.map { $0.text.quoted(with: Self.quote) }.joined(separator: ", ")))"
        case .timeWithZone: "TIME WITH TIME ZONE"
        case .hugeint: "HUGEINT"
        case .unsignedHugeint: "UHUGEINT"
        case .bignum: "BIGNUM"
        case .bit: "BIT"
        case .geometry: "GEOMETRY"
        case .tuple: "TUPLE"
        }
    }

    /// Whether this is an `ENUM`.
    package var isEnum: Bool { if case .enumeration = self { true } else { false } }

    /// Whether a field of an Arrow type can store the values.
    package func isStored(as type: ArrowType) -> Bool {
        switch (self, type) {
        case (_, .dictionary(_, let value, _)): isStored(as: value)
        case (.uuid, _), (.json, _), (.enumeration, _), (.timeWithZone, _): type.isText
        case (.hugeint, _): type == .decimal128(precision: 38, scale: 0)
        case (.unsignedHugeint, _): type == Self.unsignedHugeintStorage
        case (.bignum, _), (.bit, _), (.geometry, _): type == .binary
        case (.tuple, .struct(let fields)): !fields.isEmpty
        case (.tuple, _): false
        }
    }

    private static let quote = UInt8(ascii: "'")

    /// The labels of `ENUM('a', 'b')`; nil for another text, and for labels that SQL can't have.
    private static func labels(in name: String) -> [ExactText]? {
        guard name.utf8.starts(with: "ENUM(".utf8), name.utf8.last == UInt8(ascii: ")"),
            !name.utf8.contains(0)
        else { return nil }
        var rest: ArraySlice<UInt8> = Array(name.utf8).dropFirst(5).dropLast()
        var labels: [ExactText] = []
        while true {
            guard rest.popFirst() == quote else { return nil }
            var label: [UInt8] = []
            while true {
                guard let byte = rest.popFirst() else { return nil }
                if byte == quote {
                    guard rest.first == quote else { break }
                    rest.removeFirst()
                }
                label.append(byte)
            }
            labels.append(String(decoding: label, as: UTF8.self).exact)
            if rest.isEmpty { return Set(labels).count == labels.count ? labels : nil }
            guard rest.popFirst() == UInt8(ascii: ",") else { return nil }
            rest = rest.drop { $0 == UInt8(ascii: " ") }
        }
    }
}

extension String {
    /// The string between two quotes, with those in it doubled.
    package func quoted(with quote: UInt8) -> String {
        var bytes: [UInt8] = [quote]
        bytes.reserveCapacity(utf8.count + 2)
        for byte in utf8 {
            if byte == quote { bytes.append(quote) }
            bytes.append(byte)
        }
        bytes.append(quote)
        return String(decoding: bytes, as: UTF8.self)
    }
}
