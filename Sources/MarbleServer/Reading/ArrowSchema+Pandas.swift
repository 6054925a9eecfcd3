internal import MarbleArrow
internal import MarbleJSON
internal import NIOCore

extension ArrowSchema {
    /// The schema without a pandas `RangeIndex` other than the default one.
    ///
    /// pandas stores such an index in the metadata instead of a column. It describes only the frame that created the table, but
    /// pyarrow applies it to any result that has the same number of rows.
    var withoutPandasRangeLabels: ArrowSchema {
        guard let position = metadata.entries.firstIndex(where: { $0.key == "pandas" }),
            var members = try? JSONValue(
                parsing: ByteBuffer(string: metadata.entries[position].value), subject: "pandas"
            ).members,
            let member = members.firstIndex(where: { $0.key == "index_columns" }),
            let indexes = members[member].value.arrayValue
        else { return self }
        let kept = indexes.filter { index in
            index["kind"]?.stringValue != "range"
                || index["start"]?.integerValue == 0 && index["step"]?.integerValue == 1
                    && index["name"] ?? .null == .null
        }
        if kept.count == indexes.count { return self }
        members[member].value = .array(kept)
        var writer = JSONWriter()
        writer.value(JSONValue.object(members))
        var changed = metadata
        changed.entries[position].value = String(buffer: writer.buffer)
        return ArrowSchema(fields, metadata: changed)
    }
}
