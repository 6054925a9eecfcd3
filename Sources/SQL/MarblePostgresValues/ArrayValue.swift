package import MarbleArrow

/// An array as a client has sent it, with the bytes of its elements. Its text may be ragged.
package enum ArrayValue {
    case null
    case element([UInt8])
    case list([ArrayValue])

    package static let depthMax: Int = 16

    /// - Parameter element: a type whose binary format the elements must have.
    package init(_ bytes: UnsafeRawBufferPointer, format: ValueFormat, of element: UInt32)
        throws(ValueFlaw)
    {
        var reader = format == .text ? ValueReader(trimming: bytes) : ValueReader(bytes)
        self =
            format == .text
            ? try Self.list(&reader, depth: 1) : try Self.binary(&reader, of: element)
        guard reader.isAtEnd else { throw .malformed }
    }

    package var depth: Int {
        if case .list(let items) = self { 1 + items.reduce(0) { max($0, $1.depth) } } else { 0 }
    }

    /// Refuses the surplus dimensions that DuckDB's cast would turn into strings.
    package func checkCast(to field: ArrowField) throws {
        guard field.item != nil, depth > field.dimensionCount, ValueKind(field.leaf) == .text else {
            return
        }
        throw WireError(
            .featureNotSupported,
            "the array has \(depth) dimensions, but its type has \(field.dimensionCount); declare each dimension, as in text[][]"
        )
    }

    /// Replaces the elements that aren't null.
    package func map(_ change: (UnsafeRawBufferPointer) throws(ValueFlaw) -> String)
        throws(ValueFlaw)
        -> ArrayValue
    {
        switch self {
        case .null: .null
        case .element(let bytes): .element(Array(try bytes.read(change).utf8))
        case .list(let items):
            .list(try items.map { (item) throws(ValueFlaw) in try item.map(change) })
        }
    }

    private static func list(_ reader: inout ValueReader, depth: Int) throws(ValueFlaw)
        -> ArrayValue
    {
        guard depth <= depthMax, reader.skip("{") else { throw .malformed }
        var items: [ArrayValue] = []
        reader.skipSpace()
        while !reader.skip("}") {
            if !items.isEmpty { try reader.expect(",") }
            reader.skipSpace()
            items.append(
                reader.next == 0x7B ? try list(&reader, depth: depth + 1) : try item(&reader))
            reader.skipSpace()
        }
        return .list(items)
    }

    private static func item(_ reader: inout ValueReader) throws(ValueFlaw) -> ArrayValue {
        let isQuoted = reader.skip("\"")
        var (bytes, literalCount) = ([UInt8](), 0)
        while isQuoted ? !reader.skip("\"") : !isDelimiter(reader.next) {
            if reader.skip("\\") { literalCount = bytes.count + 1 }
            bytes.append(try reader.take(1)[0])
        }
        guard !isQuoted else { return .element(bytes) }
        while bytes.count > literalCount, bytes.last?.isSpace == true { bytes.removeLast() }
        guard !bytes.isEmpty else { throw .malformed }
        return literalCount == 0 && spellsNull(bytes) ? .null : .element(bytes)
    }

    private static func isDelimiter(_ byte: UInt8) -> Bool {
        byte == 0x2C || byte == 0x22 || byte == 0x7B || byte == 0x7D
    }

    private static func spellsNull(_ text: some Collection<UInt8>) -> Bool {
        text.count == 4 && text.elementsEqual("null".utf8) { $0 | 0x20 == $1 }
    }

    package static func needsQuotes(_ text: UnsafeRawBufferPointer) -> Bool {
        text.isEmpty || spellsNull(text)
            || text.contains { isDelimiter($0) || $0 == 0x5C || $0.isSpace }
    }

    private static func binary(_ reader: inout ValueReader, of element: UInt32) throws(ValueFlaw)
        -> ArrayValue
    {
        let (depth, _, oid) = try (
            reader.binary(UInt32.self), reader.binary(UInt32.self), reader.binary(UInt32.self)
        )
        guard depth <= depthMax,
            depth == 0 || oid == element
                || PostgresType(oid: oid).map({ PostgresType($0.field).oid }) == element
        else { throw .malformed }
        var lengths: [UInt32] = []
        for _ in 0..<depth {
            lengths.append(try reader.binary(UInt32.self))
            // A list begins at 1. Older versions of JDBC's driver send 0 for that.
            guard try reader.binary(UInt32.self) <= 1 else { throw .outOfRange }
        }
        func value(_ lengths: ArraySlice<UInt32>) throws(ValueFlaw) -> ArrayValue {
            guard let length = lengths.first else {
                let count = try reader.binary(Int32.self)
                return count == -1 ? .null : .element(Array(try reader.take(Int(count))))
            }
            var items: [ArrayValue] = []
            for _ in 0..<length { items.append(try value(lengths.dropFirst())) }
            return .list(items)
        }
        return lengths.min() ?? 0 == 0 ? .list([]) : try value(lengths[...])
    }
}
