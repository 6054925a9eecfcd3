package import MarbleArrow

extension ArrowField {
    /// The SQL type of the field's own values; nil if it declares none that it can store.
    package var declaredType: DeclaredType? {
        metadata[DeclaredType.metadataKey].flatMap(DeclaredType.init(name:)).flatMap {
            $0.isStored(as: type) ? $0 : nil
        }
    }

    /// Whether the field, or one in it, has the metadata of a declared type.
    package var hasDeclaredTypes: Bool {
        metadata[DeclaredType.metadataKey] != nil
            || type.children.contains(where: \.hasDeclaredTypes)
    }

    /// Whether the field, or one in it, declares a type that meets a condition.
    package func declaresType(where isWanted: (DeclaredType) -> Bool) -> Bool {
        declaredType.map(isWanted) == true
            || type.children.contains { $0.declaresType(where: isWanted) }
    }

    /// The field with only its Arrow types.
    package var withoutDeclaredTypes: ArrowField {
        transformed { $0.metadata[DeclaredType.metadataKey] = nil }
    }

    /// The result of changing each field in this one, and then this one.
    package func transformed(_ change: (inout ArrowField) -> Void) -> ArrowField {
        var field: ArrowField = self
        field.type = type.with(children: type.children.map { $0.transformed(change) })
        change(&field)
        return field
    }

    /// The field's type in DuckDB's dialect; nil for a type that SQL can't create.
    package var sqlTypeName: String? {
        let declared: DeclaredType? = declaredType
        if let declared, declared != .tuple { return declared.name }
        func list(_ fields: [ArrowField], hasNames: Bool) -> String? {
            let items: [String] = fields.compactMap { field in
                let name: String = hasNames ? field.name.quoted(with: UInt8(ascii: "\"")) + " " : ""
                return field.sqlTypeName.map { name + $0 }
            }
            return items.count == fields.count ? "(\(items.joined(separator: ", ")))" : nil
        }
        switch type {
        case .list(let item), .largeList(let item): return item.sqlTypeName.map { $0 + "[]" }
        case .fixedSizeList(let item, let size): return item.sqlTypeName.map { "\($0)[\(size)]" }
        case .struct(let fields):
            guard !fields.isEmpty else { return "STRUCT" }
            return list(fields, hasNames: declared == nil).map { (declared?.name ?? "STRUCT") + $0 }
        case .map(let entries, _):
            return list(entries.type.children, hasNames: false).map { "MAP" + $0 }
        case .union(let union) where union.mode == .sparse:
            return list(union.fields, hasNames: true).map { "UNION" + $0 }
        default: return type.flatSQLName
        }
    }
}

extension ArrowSchema {
    /// Whether a column has the metadata of a declared type, at any depth.
    package var hasDeclaredTypes: Bool { fields.contains(where: \.hasDeclaredTypes) }

    /// The schema with only its Arrow types.
    package var withoutDeclaredTypes: ArrowSchema {
        hasDeclaredTypes
            ? ArrowSchema(fields.map(\.withoutDeclaredTypes), metadata: metadata) : self
    }
}

extension ArrowType {
    /// The type with other fields in place of its `children`.
    package func with(children: [ArrowField]) -> ArrowType {
        switch self {
        case .list: .list(children[0])
        case .largeList: .largeList(children[0])
        case .listView: .listView(children[0])
        case .largeListView: .largeListView(children[0])
        case .fixedSizeList(_, let size): .fixedSizeList(children[0], size: size)
        case .struct: .struct(children)
        case .map(_, let isSorted): .map(entries: children[0], keysSorted: isSorted)
        case .union(let union): .union(ArrowUnionType(union.mode, children, typeIDs: union.typeIDs))
        case .runEndEncoded: .runEndEncoded(runEnds: children[0], values: children[1])
        default: self
        }
    }

    fileprivate var flatSQLName: String? {
        switch self {
        case .null: "\"NULL\""
        case .bool: "BOOLEAN"
        case .int8: "TINYINT"
        case .int16: "SMALLINT"
        case .int32: "INTEGER"
        case .int64: "BIGINT"
        case .uint8: "UTINYINT"
        case .uint16: "USMALLINT"
        case .uint32: "UINTEGER"
        case .uint64: "UBIGINT"
        case .float32: "FLOAT"
        case .float64: "DOUBLE"
        case .utf8, .largeUtf8, .utf8View: "VARCHAR"
        case .binary, .largeBinary, .binaryView: "BLOB"
        case .date32: "DATE"
        case .time64(.microsecond): "TIME"
        case .time64(.nanosecond): "TIME_NS"
        case .timestamp(.second, nil): "TIMESTAMP_S"
        case .timestamp(.millisecond, nil): "TIMESTAMP_MS"
        case .timestamp(.microsecond, nil): "TIMESTAMP"
        case .timestamp(.nanosecond, nil): "TIMESTAMP_NS"
        case .timestamp(.microsecond, .some): "TIMESTAMP WITH TIME ZONE"
        case .interval(.monthDayNano): "INTERVAL"
        case .decimal128(let precision, let scale) where (0...precision).contains(scale):
            "DECIMAL(\(precision),\(scale))"
        case .dictionary(_, let value, _): value.flatSQLName
        default: nil
        }
    }
}
