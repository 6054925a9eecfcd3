internal import CMarbleKafka
internal import MarbleArrow
internal import MarbleFiles

private var library: UnsafePointer<marble_avro> { marble_avro_functions() }

/// Decodes Avro's binary encoding with libavro.
final class AvroReader: TypedReader {
    let root: ArrowField
    private let schema: MessageSchema
    private var parsed: OpaquePointer?
    private var methods: UnsafePointer<marble_avro_methods>?

    /// - Parameter schemas: a schema, after those that it refers to.
    init(schemas: [String]) throws {
        schema = try AvroSchemaParser(schemas).schema
        root = schema.rootField()
        let text = try AvroLayout.text(of: schema)
        try check(library.pointee.schema_from_json_length(text, text.utf8.count, &parsed))
        methods = library.pointee.generic_class_from_schema(parsed)
        try check(methods == nil ? nil : 0)
    }

    deinit {
        methods?.pointee.decref_iface?(methods)
        if let parsed { _ = library.pointee.schema_decref(parsed) }
    }

    func aliasedRoot(for destination: Destination) -> ArrowField? {
        schema.aliases.isEmpty ? nil : schema.rootField(for: destination)
    }

    func append(_ message: Bytes, for destination: Destination, to text: inout RowText) throws {
        try AvroBounds.check(message, schema)
        var value: marble_avro_value = marble_avro_value()
        try check(library.pointee.generic_value_new(methods, &value))
        defer { library.pointee.value_decref(&value) }
        let reader = library.pointee.reader_memory(message.baseAddress, Int64(message.count))
        defer { library.pointee.reader_free(reader) }
        try check(library.pointee.value_read(reader, &value))
        try append(value, schema.root, destination, to: &text)
    }

    private func append(
        _ value: marble_avro_value, _ type: Int, _ destination: Destination, to text: inout RowText
    ) throws {
        guard text.bytes.count <= RowText.byteCountMax else {
            throw FileError("the decoded message exceeds \(RowText.byteCountMax >> 20) MiB")
        }
        let (kind, logical): (MessageSchema.Kind, LogicalType?) = schema.types[type]
        let methods: marble_avro_methods = value.methods.pointee
        switch kind {
        case .null: text.append(raw: "null")
        case .boolean:
            text.append(raw: try value.number(methods.get_boolean) == 0 ? "false" : "true")
        case .int:
            try text.append(
                integer: Int64(value.number(methods.get_int)), logical, for: destination)
        case .long:
            try text.append(integer: value.number(methods.get_long), logical, for: destination)
        case .float: text.append(float: try value.number(methods.get_float), for: destination)
        case .double:
            try text.append(double: value.number(methods.get_double), logical, for: destination)
        case .bytes:
            try text.append(
                binary: Array(value.bytes(methods.get_bytes)), logical, for: destination)
        case .fixed: try text.append(binary: Array(value.bytes(methods.get_fixed)), logical)
        // The size includes a terminator.
        case .string:
            try text.append(
                string: Bytes(rebasing: value.bytes(methods.get_string).dropLast()), logical,
                for: destination)
        case .enumeration(let symbols):
            text.append(.text(try element(value.number(methods.get_enum), of: symbols)), .utf8)
        case .union(let branches):
            try append(
                value.branch(), element(value.number(methods.get_discriminant), of: branches),
                destination.promotesBytes && schema.isMixed(branches) ? .unknown : destination,
                to: &text)
        case .array(let item):
            text.append(raw: "[")
            for index in 0..<(try value.number(methods.get_size)) {
                text.separate()
                try append(value.child(index).value, item, destination.item, to: &text)
            }
            text.append(raw: "]")
        case .map(let item):
            text.append(raw: "{")
            for index in 0..<(try value.number(methods.get_size)) {
                let (key, child): (UnsafePointer<CChar>?, marble_avro_value) = try value.child(
                    index)
                guard let name = key.flatMap({ String(validatingCString: $0) }) else {
                    throw FileError("a map's key is not UTF-8")
                }
                text.append(name: name)
                try append(child, item, destination[name], to: &text)
            }
            text.append(raw: "}")
        case .record where logical != nil:
            let (scale, digits): (marble_avro_value, marble_avro_value) = try (
                value.child(0).value, value.child(1).value
            )
            try text.append(
                binary: Array(digits.bytes(digits.methods.pointee.get_bytes)),
                .decimal(precision: nil, scale: Int(scale.number(scale.methods.pointee.get_int))))
        case .record(let fields):
            text.append(raw: "{")
            for (index, field) in fields.enumerated() {
                let name = schema.name(of: field.name, in: type, for: destination)
                text.append(name: name)
                try append(value.child(index).value, field.type, destination[name], to: &text)
            }
            text.append(raw: "}")
        }
    }

    private func element<Element>(_ index: Int32, of elements: [Element]) throws -> Element {
        guard elements.indices.contains(Int(index)) else {
            throw FileError("invalid Avro: an index is out of range")
        }
        return elements[Int(index)]
    }
}

/// - Parameter code: nil if the value's type lacks the method.
private func check(_ code: Int32?) throws {
    guard code == 0 else {
        throw FileError("invalid Avro: \(String(native: library.pointee.strerror()))")
    }
}

extension marble_avro_value {
    fileprivate func number<Number: Numeric>(
        _ get: ((UnsafeRawPointer?, UnsafeRawPointer?, UnsafeMutablePointer<Number>?) -> Int32)?
    ) throws -> Number {
        var number: Number = 0
        try check(get?(methods, instance, &number))
        return number
    }

    fileprivate func bytes(
        _ get: (
            (
                UnsafeRawPointer?, UnsafeRawPointer?, UnsafeMutablePointer<UnsafeRawPointer?>?,
                UnsafeMutablePointer<Int>?
            ) -> Int32
        )?
    ) throws -> Bytes {
        var (start, count): (UnsafeRawPointer?, Int) = (nil, 0)
        try check(get?(methods, instance, &start, &count))
        return Bytes(start: start, count: count)
    }

    fileprivate func branch() throws -> marble_avro_value {
        var branch: marble_avro_value = marble_avro_value()
        try check(methods.pointee.get_current_branch?(methods, instance, &branch))
        return branch
    }

    fileprivate func child(_ index: Int) throws -> (
        name: UnsafePointer<CChar>?, value: marble_avro_value
    ) {
        var (name, value): (UnsafePointer<CChar>?, marble_avro_value) = (nil, marble_avro_value())
        try check(methods.pointee.get_by_index?(methods, instance, index, &value, &name))
        return (name, value)
    }
}
