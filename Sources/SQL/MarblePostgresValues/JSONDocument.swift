internal import MarbleArrow
internal import MarbleQuery

/// Nested values as JSON. Lists and tuples are arrays; structs, maps and unions are objects; what JSON lacks is a string of its text.
enum JSONDocument {
    private static let freeEscapeCount: Int = 1 << 20

    static func write(
        _ column: ArrowArray, _ row: Int, by encoder: ValueEncoder, to output: inout ValueWriter
    ) throws(ValueFlaw) {
        guard !column.isNull(row) else { return output.write("null") }
        guard encoder.kind.isNested else {
            return try write(scalar: column, row, by: encoder, to: &output)
        }
        let isArray = encoder.field.item != nil || encoder.field.declaredType == .tuple
        output.write(isArray ? "[" : "{")
        let (start, place) = (output.count, column.offset + row)
        func writeMember(_ position: Int, at place: Int) throws(ValueFlaw) {
            let member = encoder.children[position]
            if output.count > start { output.write(",") }
            if !isArray { output.write(string: JSONText.quoted(member.field.name) + ":") }
            try write(column.children[position], place, by: member, to: &output)
        }
        switch encoder.field.type {
        case .struct:
            for position in encoder.children.indices { try writeMember(position, at: place) }
        case .union(let union):
            guard let position = union.position(ofTypeID: Int8(bitPattern: column.values[place]))
            else { throw .malformed }
            try writeMember(
                position,
                at: union.mode == .sparse
                    ? place
                    : Int(
                        column.offsets.withUnsafeBytes {
                            $0.loadUnaligned(fromByteOffset: 4 * place, as: Int32.self)
                        }))
        case .map:
            let (entries, parts) = (column.list(at: row), encoder.children[0].children)
            for entry in entries.offset..<entries.offset + entries.length {
                if output.count > start { output.write(",") }
                try write(key: entries.children[0], entry, by: parts[0], to: &output)
                output.write(":")
                try write(entries.children[1], entry, by: parts[1], to: &output)
            }
        default:
            let items = column.list(at: row)
            for item in 0..<items.length {
                if item > 0 { output.write(",") }
                try write(items, item, by: encoder.children[0], to: &output)
            }
        }
        output.write(isArray ? "]" : "}")
    }

    /// A key within a key is quoted again, which doubles its escapes. Two such levels at most quadruple a text, and always pass.
    private static func write(
        key column: ArrowArray, _ row: Int, by encoder: ValueEncoder, to output: inout ValueWriter
    ) throws(ValueFlaw) {
        let start = output.count
        try encoder.writeText(column, row, to: &output)
        let end = output.count
        output.quote(from: start, escapesControls: true)
        guard encoder.kind == .document else { return }
        output.keyEscapeCount += output.count - end
        let plainCount = max(output.count - output.keyEscapeCount, 0)
        guard output.keyEscapeCount <= freeEscapeCount + 3 * plainCount else { throw .nestedKeys }
    }

    private static func write(
        scalar column: ArrowArray, _ row: Int, by encoder: ValueEncoder,
        to output: inout ValueWriter
    ) throws(ValueFlaw) {
        guard encoder.kind != .bool else {
            return output.write(column.bool(at: row) ? "true" : "false")
        }
        let start = output.count
        try encoder.writeText(column, row, to: &output)
        let isFiniteNumber =
            encoder.kind.isNumber && output.bytes(from: start).last?.isDigit == true
        if !isFiniteNumber, encoder.kind != .json {
            output.quote(from: start, escapesControls: true)
        }
    }

    // MARK: Reading

    private typealias Member = (key: [UInt8], value: UnsafeRawBufferPointer)

    /// Appends a value without white space around it. A missing field of a struct is null, and an unknown one is an error.
    static func append(_ json: UnsafeRawBufferPointer, to decoder: ValueDecoder) throws(ValueFlaw) {
        let (builder, children) = (decoder.builder, decoder.children)
        guard !json.elementsEqual("null".utf8) else { return builder.appendNull() }
        guard decoder.kind.isNested else {
            guard decoder.kind != .json, json.count > 1, json[0] == 0x22 else {
                return try decoder.append(text: json)
            }
            return try unescaped(json.part(1..<json.count - 1)).read(decoder.append(text:))
        }
        let isTuple = decoder.field.declaredType == .tuple
        let members = try members(of: json, isArray: isTuple || decoder.field.item != nil)
        func position(of member: Member) throws(ValueFlaw) -> Int {
            guard
                let found = children.firstIndex(where: {
                    $0.field.name.utf8.elementsEqual(member.key)
                })
            else { throw .malformed }
            return found
        }
        switch decoder.field.type {
        case .struct:
            var values = [UnsafeRawBufferPointer?](repeating: nil, count: children.count)
            guard members.count <= values.count else { throw .malformed }
            for (index, member) in members.enumerated() {
                values[isTuple ? index : try position(of: member)] = member.value
            }
            try builder.appendStruct { (_) throws(ValueFlaw) in
                for (child, value) in zip(children, values) {
                    if let value {
                        try append(value, to: child)
                    } else {
                        child.builder.appendNull()
                    }
                }
            }
        case .union(let union):
            guard members.count == 1 else { throw .malformed }
            let position = try position(of: members[0])
            try builder.appendUnion(typeID: union.typeIDs[position]) { (_) throws(ValueFlaw) in
                try append(members[0].value, to: children[position])
            }
        case .map:
            guard Set(members.map(\.key)).count == members.count else { throw .malformed }
            try builder.appendMap { (_, _) throws(ValueFlaw) in
                for (key, value) in members {
                    try key.read(children[0].children[0].append(text:))
                    try append(value, to: children[0].children[1])
                }
            }
        default:
            try builder.appendList { (_) throws(ValueFlaw) in
                for member in members { try append(member.value, to: children[0]) }
            }
        }
    }

    private static func members(of json: UnsafeRawBufferPointer, isArray: Bool) throws(ValueFlaw)
        -> [Member]
    {
        var (tokens, ranges) = (JSONTokens(json), [(key: Range<Int>, value: Range<Int>)]())
        do {
            if isArray {
                try tokens.takeArray(depth: 0) { ranges.append((0..<0, $0)) }
            } else {
                try tokens.takeObject(depth: 0) { ranges.append(($0, $1)) }
            }
        } catch { throw .malformed }
        guard tokens.byte == nil else { throw .malformed }
        return try ranges.map { (range) throws(ValueFlaw) in
            (try unescaped(json.part(range.key)), json.part(range.value))
        }
    }

    private static func unescaped(_ text: UnsafeRawBufferPointer) throws(ValueFlaw) -> [UInt8] {
        guard let plain = JSONText.unescaped(text) else { throw .malformed }
        return plain
    }
}
