/// Values that consist of others. A column of another type, and too much or too little that is appended to the
/// builders passed on, are mistakes like a value that doesn't fit.
extension ArrowColumnBuilder {
    /// Appends a list. `body` appends the list's items to the item builder.
    public func appendList<Failure: Error>(
        _ body: (_ items: ArrowColumnBuilder) throws(Failure) -> Void
    ) throws(Failure) {
        switch layout {
        case .list32, .list64, .listView32, .listView64, .fixedSizeList: break
        default: return refuse(kind: "list")
        }
        let start = children[0].count
        try body(children[0])
        adopt(children[0])
        close(from: start)
    }

    /// Appends a map. `body` appends the keys and values of its entries.
    public func appendMap<Failure: Error>(
        _ body: (
            _ keys: ArrowColumnBuilder, _ values: ArrowColumnBuilder
        ) throws(Failure) -> Void
    ) throws(Failure) {
        guard case .map = type else { return refuse(kind: "map") }
        let entries = children[0]
        let start = entries.count
        let (keys, values) = (entries.children[0], entries.children[1])
        try body(keys, values)
        adopt(keys)
        adopt(values)
        if keys.count != values.count {
            note("a map received \(keys.count - start) keys, but \(values.count - start) values")
        }
        while entries.count < keys.count { entries.didAppend { _, _ in } }
        close(from: start)
    }

    /// Appends a struct. `body` appends a value to the builder of each field.
    public func appendStruct<Failure: Error>(
        _ body: (_ fields: [ArrowColumnBuilder]) throws(Failure) -> Void
    ) throws(Failure) {
        guard layout == .structure else { return refuse(kind: "struct") }
        try body(children)
        for (field, child) in zip(type.children, children) {
            if let inner = child.mistake { note("field \"\(field.name)\": \(inner.flaw)") }
            if child.count != count + 1 {
                note(
                    "field \"\(field.name)\" received \(child.count - count) values instead of one")
            }
        }
        didAppend { _, _ in }
    }

    /// Appends a union value. `body` appends the value to the builder of the field with the given
    /// type ID.
    public func appendUnion<Failure: Error>(
        typeID: Int8, _ body: (_ field: ArrowColumnBuilder) throws(Failure) -> Void
    ) throws(Failure) {
        guard case .union(let union) = type, let position = union.position(ofTypeID: typeID) else {
            return refuse(kind: "union with type ID \(typeID)")
        }
        let child = children[position]
        let start = child.count
        try body(child)
        adopt(child)
        if child.count != start + 1 {
            note("a union received \(child.count - start) values instead of one")
        }
        didAppend { offsets, values in
            values.append(typeID)
            if union.mode == .dense { offsets.append(Int32(truncatingIfNeeded: start)) }
        }
        guard union.mode == .sparse else { return }
        for other in children where other !== child { other.appendNull() }
    }

    /// Ends a list that has the items from `start` on.
    private func close(from start: Int) {
        let end = children[0].count
        if case .fixedSizeList(let size) = layout, end - start != size {
            note("a list received \(end - start) items instead of \(size)")
        }
        if end > Int32.max, layout == .list32 || layout == .listView32 {
            note("a column of \(type) can hold at most \(Int32.max) items")
        }
        didAppend { offsets, values in
            switch layout {
            case .list32: offsets.append(Int32(truncatingIfNeeded: end))
            case .list64: offsets.append(Int64(end))
            case .listView32:
                offsets.append(Int32(truncatingIfNeeded: start))
                values.append(Int32(truncatingIfNeeded: end - start))
            case .listView64:
                offsets.append(Int64(start))
                values.append(Int64(end - start))
            default: break
            }
        }
    }

    /// Writes what a null of a nested type has in place of a value.
    func closeWithoutItems() {
        switch layout {
        case .list32: offsets.append(Int32(truncatingIfNeeded: children[0].count))
        case .list64: offsets.append(Int64(children[0].count))
        case .listView32:
            offsets.append(Int32(truncatingIfNeeded: children[0].count))
            values.append(Int32(0))
        case .listView64:
            offsets.append(Int64(children[0].count))
            values.append(Int64(0))
        case .fixedSizeList(let size): for _ in 0..<size { children[0].appendNull() }
        case .structure: for child in children { child.appendNull() }
        default: break
        }
    }

    /// Appends a null to a type that has no bitmap for it.
    func appendNullInside() {
        if layout == .runEndEncoded { return appendRun(of: .null) { $0.appendNull() } }
        guard case .union(let union) = type, let typeID = union.typeIDs.first else {
            note("a null can't be appended to a column of \(type), which has no fields")
            return didAppendInside()
        }
        appendUnion(typeID: typeID) { $0.appendNull() }
    }
}
