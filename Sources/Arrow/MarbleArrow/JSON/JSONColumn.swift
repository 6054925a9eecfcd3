/// Makes a column of values that are written in JSON.
final class JSONColumn {
    private enum Kind {
        case single(TextColumn)
        case list(JSONColumn)
        case structure(JSONFields)
        /// Of objects with `key` and `value`.
        case map(JSONFields)
    }

    let field: ArrowField
    let builder: ArrowColumnBuilder
    private let kind: Kind

    /// Throws `unsupportedType` if values of the type can't be read from JSON.
    init(_ field: ArrowField, _ given: ArrowColumnBuilder? = nil) throws(ArrowError) {
        if let flaw = field.type.flaw {
            throw ArrowError(.invalidArgument, "column \"\(field.name)\": \(flaw)")
        }
        let builder = given ?? ArrowColumnBuilder(field.type)
        self.field = field
        self.builder = builder
        switch field.type {
        case .list(let item), .largeList(let item), .listView(let item), .largeListView(let item),
            .fixedSizeList(let item, _):
            kind = .list(try JSONColumn(item, builder.children[0]))
        case .struct(let fields): kind = .structure(try JSONFields(fields, builder.children))
        case .map(let entries, _):
            var fields = entries.type.children
            for (place, name) in ["key", "value"].enumerated() { fields[place].name = name }
            kind = .map(try JSONFields(fields, builder.children[0].children))
        default: kind = .single(try TextColumn(field, builder))
        }
    }

    /// Appends a value by its text, which is known to be JSON; returns false if it is none of the type.
    func append(_ text: UnsafeRawBufferPointer) -> Bool {
        let scalar = JSONScalar(text)
        if scalar == .null {
            builder.appendNull()
            return true
        }
        switch kind {
        case .single(let column):
            guard scalar == .string else {
                // Text takes other values as they are written.
                return column.append(text)
            }
            let inside = UnsafeRawBufferPointer(rebasing: text.dropFirst().dropLast())
            guard inside.contains(UInt8(ascii: "\\")) else { return column.append(inside) }
            return JSONText.unescaped(inside)?.withUnsafeBytes { column.append($0) } ?? false
        case .list(let item):
            guard scalar == .array else { return false }
            return appendItems(text) { item.append($0) }
        case .structure(let fields):
            guard scalar == .object else { return false }
            var fits = true
            builder.appendStruct { _ in fits = fields.append(text) }
            return fits
        case .map(let fields):
            guard scalar == .array else { return false }
            var fits = true
            builder.appendMap { _, _ in
                var tokens = JSONTokens(text)
                try? tokens.takeArray(depth: 0) { entry in
                    fits = fits && fields.append(UnsafeRawBufferPointer(rebasing: text[entry]))
                }
            }
            return fits
        }
    }

    private func appendItems(
        _ text: UnsafeRawBufferPointer, _ append: (UnsafeRawBufferPointer) -> Bool
    ) -> Bool {
        var fits = true
        builder.appendList { _ in
            var tokens = JSONTokens(text)
            try? tokens.takeArray(depth: 0) { item in
                fits = fits && append(UnsafeRawBufferPointer(rebasing: text[item]))
            }
        }
        return fits
    }
}

/// The columns that the members of objects go to.
struct JSONFields {
    let columns: [JSONColumn]
    private let names: [[UInt8]]
    private let positions: [[UInt8]: Int]

    init(
        _ fields: [ArrowField], _ builders: [ArrowColumnBuilder]? = nil
    ) throws(ArrowError) {
        columns = try fields.enumerated().map { place, field throws(ArrowError) in
            try JSONColumn(field, builders?[place])
        }
        names = fields.map { Array($0.name.utf8) }
        positions = Dictionary(zip(names, names.indices)) { first, _ in first }
    }

    /// Appends a value of an object to each column, null where it has none; returns false if one doesn't fit. Members without a
    /// column are left out.
    func append(_ object: UnsafeRawBufferPointer) -> Bool {
        guard JSONScalar(object) == .object else { return false }
        var found = [Range<Int>?](repeating: nil, count: columns.count)
        find(object) {
            found[$0] = $1
        } unknown: { _ in
        }
        var fits = true
        for (column, range) in zip(columns, found) {
            guard let range else {
                column.builder.appendNull()
                continue
            }
            fits = fits && column.append(UnsafeRawBufferPointer(rebasing: object[range]))
        }
        return fits
    }

    /// Calls `known` with the column and the text of each member that has one.
    func find(
        _ object: UnsafeRawBufferPointer, _ known: (Int, Range<Int>) -> Void,
        unknown: (String) -> Void
    ) {
        // Keys mostly come in the order of the columns.
        var next = 0
        var tokens = JSONTokens(object)
        try? tokens.takeObject(depth: 0) { key, value in
            let bytes = UnsafeRawBufferPointer(rebasing: object[key])
            if next < names.count, bytes.elementsEqual(names[next]) {
                known(next, value)
                next += 1
                return
            }
            let name = JSONText.unescaped(bytes) ?? []
            if let position = positions[name] {
                known(position, value)
                next = position + 1
            } else {
                unknown(String(decoding: name, as: UTF8.self))
            }
        }
    }
}
