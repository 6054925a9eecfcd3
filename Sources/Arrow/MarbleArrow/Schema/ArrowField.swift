/// A column of a schema: its name, type, and whether it may hold nulls.
public struct ArrowField: Sendable, Hashable {
    /// The column's name.
    public var name: String
    /// The column's type.
    public var type: ArrowType
    /// Whether the column may hold nulls.
    public var nullable: Bool
    /// The column's custom metadata.
    public var metadata: ArrowMetadata

    /// Creates a field.
    public init(
        _ name: String, _ type: ArrowType, nullable: Bool = true, metadata: ArrowMetadata = [:]
    ) {
        self.name = name
        self.type = type
        self.nullable = nullable
        self.metadata = metadata
    }

    /// Returns whether all properties are equal. Names are compared by their UTF-8 bytes.
    public static func == (left: ArrowField, right: ArrowField) -> Bool {
        left.name.exact == right.name.exact && left.type == right.type
            && left.nullable == right.nullable && left.metadata == right.metadata
    }
}

extension ArrowField {
    /// The name of the column's extension type (Arrow columnar format, "Extension Types"), or nil.
    /// `type` is the storage type, and the name is stored in the metadata.
    public var extensionName: String? {
        get { metadata["ARROW:extension:name"] }
        set { metadata["ARROW:extension:name"] = newValue }
    }

    /// The serialized parameters of the extension type, or nil.
    public var extensionMetadata: String? {
        get { metadata["ARROW:extension:metadata"] }
        set { metadata["ARROW:extension:metadata"] = newValue }
    }
}

extension ArrowField: CustomStringConvertible {
    public var description: String {
        "\(name): \(type)\(nullable ? "" : " not null")"
    }
}
