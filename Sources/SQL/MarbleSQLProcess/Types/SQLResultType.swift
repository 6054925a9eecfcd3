internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleQuery

/// What DuckDB knows of a result's column, or of a field in it, beyond the Arrow type that it exports.
struct SQLResultType {
    /// DuckDB's numbers of types.
    enum Kind: Int32 {
        case other = 0
        case interval = 15, hugeint = 16, varchar = 17, enumeration = 23, list = 24, structure = 25
        case map = 26, uuid = 27, union = 28, bit = 29, timeWithZone = 30, unsignedHugeint = 32
        case array = 33, bignum = 35, variant = 41
    }

    let kind: Kind
    /// In the order of the Arrow type's children.
    let children: [SQLResultType]
    /// The field in the result's form.
    let field: ArrowField
    /// Whether the export may lose a part of some values, so that the vectors must be read.
    let isLossy: Bool

    /// - Parameter exported: the field that DuckDB has made of the type.
    init(_ type: duckdb_logical_type?, exported: ArrowField, form: SQLResultForm) {
        let kind: Kind = Kind(rawValue: duckdb.get_type_id(type)) ?? .other
        let fields: [ArrowField] = kind == .variant || kind == .other ? [] : exported.type.children
        let children: [SQLResultType] = fields.enumerated().map { position, field in
            var child: duckdb_logical_type? =
                switch kind {
                case .structure: duckdb.struct_type_child_type(type, idx_t(position))
                case .union: duckdb.union_type_member_type(type, idx_t(position))
                case .array: duckdb.array_type_child_type(type)
                default: duckdb.list_type_child_type(type)
                }
            defer { duckdb.destroy_logical_type(&child) }
            return SQLResultType(child, exported: field, form: form)
        }
        var field: ArrowField = exported
        if !children.isEmpty { field.type = field.type.with(children: children.map(\.field)) }
        if kind == .enumeration, form.hasEnumStrings { field.type = field.type.withoutDictionaries }
        if form.isStored {
            field.metadata[DeclaredType.metadataKey] =
                kind == .variant ? "VARIANT" : Self.declaredType(type, kind, exported)?.name
            if kind == .timeWithZone { field.type = .utf8 }
            if kind == .unsignedHugeint { field.type = DeclaredType.unsignedHugeintStorage }
        }
        (self.kind, self.children, self.field) = (kind, children, field)
        isLossy =
            kind == .interval || kind == .unsignedHugeint || children.contains(where: \.isLossy)
            || form.isStored && (kind == .timeWithZone || kind == .union)
    }

    private static func declaredType(
        _ type: duckdb_logical_type?, _ kind: Kind, _ exported: ArrowField
    ) -> DeclaredType? {
        switch kind {
        case .uuid: .uuid
        case .hugeint: .hugeint
        case .unsignedHugeint: .unsignedHugeint
        case .bit: .bit
        case .bignum: .bignum
        case .timeWithZone: .timeWithZone
        case .varchar: taking(duckdb.logical_type_get_alias(type)) == "JSON" ? .json : nil
        case .enumeration:
            .enumeration(
                (0..<duckdb.enum_dictionary_size(type)).map {
                    (taking(duckdb.enum_dictionary_value(type, idx_t($0))) ?? "").exact
                })
        case .structure where !exported.type.children.isEmpty:
            taking(duckdb.struct_type_child_name(type, 0)) == "" ? .tuple : nil
        // DuckDB 1.5 has no number for this type.
        default: exported.extensionName == SQLScanType.geometryExtension ? .geometry : nil
        }
    }

    /// Copies and frees a string that DuckDB has allocated.
    private static func taking(_ text: UnsafeMutablePointer<CChar>?) -> String? {
        defer { duckdb.free(text) }
        return text.map { String(cString: $0) }
    }
}
