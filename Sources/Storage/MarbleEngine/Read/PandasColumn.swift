internal import MarbleArrow
internal import MarbleJSON

/// An entry of `columns` in pandas' schema metadata. pyarrow converts the column to the entry's dtype and time zone.
struct PandasColumn {
    let json: JSONValue

    init(json: JSONValue) {
        self.json = json
    }

    /// An entry that converts no value. Integers and booleans get pandas' nullable dtypes.
    init(_ field: ArrowField, label: JSONValue) {
        let names = TypeNames(field.type)
        json = .object([
            JSONMember("name", label), JSONMember("field_name", .string(field.name)),
            JSONMember("pandas_type", .string(names.logical)),
            JSONMember("numpy_type", .string(names.nullable ?? "object")),
            JSONMember("metadata", .null),
        ])
    }

    var fieldName: ExactText {
        let name: JSONValue? = json["field_name"] ?? json["name"]
        return (name?.stringValue ?? "").exact
    }

    var isNullableInteger: Bool {
        let name: String = dtype.hasSuffix(Self.arrowSuffix) ? dtype.uppercased() : dtype
        return ["Int", "UInt", "INT", "UINT"].contains { name.hasPrefix($0) }
    }

    /// This entry if it is true of the field, and otherwise one that is.
    func describing(_ field: ArrowField) -> PandasColumn {
        if hasZone(of: field.type), hasDtype(of: field) { return self }
        return PandasColumn(field, label: json["name"] ?? .null)
    }

    private static let arrowSuffix = "[pyarrow]"
    private static let strings: Set<String> = [
        "str", "string", "string[python]", "string[pyarrow]",
    ]
    private static let numPyPrefixes: [String] = [
        "object", "int", "uint", "float", "datetime64", "timedelta64",
    ]

    private var dtype: String { json["numpy_type"]?.stringValue ?? "object" }

    private func hasZone(of type: ArrowType) -> Bool {
        guard let zone = json["metadata"]?["timezone"]?.stringValue else { return true }
        guard case .timestamp(_, let actual) = type else { return false }
        return zone == actual
    }

    private func hasDtype(of field: ArrowField) -> Bool {
        let (dtype, names): (String, TypeNames) = (self.dtype, TypeNames(field.type))
        if Self.strings.contains(dtype) { return names.logical == "unicode" }
        if dtype.hasSuffix(Self.arrowSuffix) { return dtype == names.arrow + Self.arrowSuffix }
        if dtype.hasPrefix("period[") { return field.extensionName == "pandas.period" }
        if dtype.hasPrefix("interval") { return field.extensionName == "pandas.interval" }
        if dtype == "bool" || Self.numPyPrefixes.contains(where: { dtype.hasPrefix($0) }) {
            // pyarrow ignores NumPy's dtypes, but `datetime64[s, UTC]` is one of pandas.
            return !dtype.contains(",")
        }
        return json["pandas_type"]?.stringValue == names.logical
    }
}

/// The names of an Arrow type in pandas' metadata.
private struct TypeNames {
    /// The value of `pandas_type`.
    let logical: String
    /// pyarrow's name; empty if pandas can't parse that.
    let arrow: String
    /// The nullable dtype.
    let nullable: String?

    init(_ type: ArrowType) {
        (logical, arrow, nullable) =
            switch type {
            case .null: ("empty", "null", nil)
            case .bool: ("bool", "bool", "boolean")
            case .int8: ("int8", "int8", "Int8")
            case .int16: ("int16", "int16", "Int16")
            case .int32: ("int32", "int32", "Int32")
            case .int64: ("int64", "int64", "Int64")
            case .uint8: ("uint8", "uint8", "UInt8")
            case .uint16: ("uint16", "uint16", "UInt16")
            case .uint32: ("uint32", "uint32", "UInt32")
            case .uint64: ("uint64", "uint64", "UInt64")
            case .float16: ("float16", "halffloat", nil)
            case .float32: ("float32", "float", nil)
            case .float64: ("float64", "double", nil)
            case .utf8: ("unicode", "string", nil)
            case .largeUtf8: ("unicode", "large_string", nil)
            case .utf8View: ("unicode", "string_view", nil)
            case .binary: ("bytes", "binary", nil)
            case .largeBinary: ("object", "large_binary", nil)
            case .date32, .date64: ("date", type.description, nil)
            case .time32, .time64: ("time", type.description, nil)
            case .duration: ("object", type.description, nil)
            case .timestamp(_, nil): ("datetime", type.description, nil)
            case .timestamp: ("datetimetz", type.description, nil)
            default: ("object", "", nil)
            }
    }
}
