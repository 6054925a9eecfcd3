package import MarbleArrow
internal import MarbleDB
internal import MarbleJSON
internal import NIOCore

extension ArrowSchema {
    /// The schema that precedes the rows of a read.
    ///
    /// It omits the retention, because a table that is created from the rows, such as an archive, would inherit it and lose them.
    /// It also omits the version column, how values are generated, and the constraints of columns that the read leaves out.
    var forRows: ArrowSchema {
        let schema: ArrowSchema = TableConstraints.restricting(
            GeneratedColumns.removed(from: withCurrentPandasMetadata))
        let omitted: [TableOptions.Name] = [.retention, .retentionColumn, .versionColumn]
        guard
            [TableOptions.Name.retention, .versionColumn].contains(where: {
                schema.metadata[$0.metadataKey] != nil
            })
        else { return schema }
        var metadata: ArrowMetadata = schema.metadata
        for name in omitted {
            metadata[name.metadataKey] = nil
        }
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// The schema with pandas metadata that is true of its fields.
    ///
    /// The stored metadata describes the frame that created the table, but pyarrow applies it to every result, whichever rows
    /// were written and columns altered since.
    package var withCurrentPandasMetadata: ArrowSchema {
        guard let position = metadata.entries.firstIndex(where: { $0.key == "pandas" }),
            let stored = try? JSONValue(
                parsing: ByteBuffer(string: metadata.entries[position].value), subject: "pandas"),
            var members = stored.members
        else { return self }
        let columns: [PandasColumn] = (stored["columns"]?.arrayValue ?? []).map {
            PandasColumn(json: $0)
        }
        let described = Set<ExactText>(columns.map(\.fieldName))
        let added: [ArrowField] = fields.filter { !described.contains($0.name.exact) }
        for (number, member) in members.enumerated() {
            guard let items = member.value.arrayValue else { continue }
            switch member.key {
            case "index_columns":
                members[number].value = .array(items.filter { !Self.isLabelingRange($0) })
            case "columns":
                members[number].value = .array(current(columns, added: added).map(\.json))
            case "column_indexes" where !added.isEmpty:
                // pyarrow would parse the new names as the numbers, dates or tuples that labeled the frame's columns.
                if items.count > 1 || items.first?["pandas_type"]?.stringValue != "unicode" {
                    members[number].value = .array([])
                }
            default: break
            }
        }
        if JSONValue.object(members) == stored { return self }
        var writer = JSONWriter()
        writer.value(JSONValue.object(members))
        var changed = metadata
        changed.entries[position].value = String(buffer: writer.buffer)
        return ArrowSchema(fields, metadata: changed)
    }

    /// Whether an index is a `RangeIndex` other than the default one, which would label any result of the same length.
    private static func isLabelingRange(_ index: JSONValue) -> Bool {
        guard index["kind"]?.stringValue == "range" else { return false }
        let name: JSONValue = index["name"] ?? .null
        return index["start"]?.integerValue != 0 || index["step"]?.integerValue != 1
            || name != .null
    }

    private func current(_ columns: [PandasColumn], added: [ArrowField]) -> [PandasColumn] {
        var named: [ExactText: ArrowField] = [:]
        for field in fields { named[field.name.exact] = field }
        var lacksNullableInteger = false
        let kept: [PandasColumn] = columns.map { column in
            if let field = named[column.fieldName] { return column.describing(field) }
            if column.isNullableInteger { lacksNullableInteger = true }
            return column
        }
        guard lacksNullableInteger else { return kept }
        // That column may have been renamed, and without an entry, integers beside a null are rounded to floats.
        let renamed: [PandasColumn] = added.map { PandasColumn($0, label: .string($0.name)) }
        return kept + renamed.filter(\.isNullableInteger)
    }
}
