package import MarbleArrow

/// Encodes batches as CSV, TSV or JSON Lines from which an import restores every value. It does no I/O.
package struct TextExport {
    private let schema: ArrowSchema
    private let compression: FileCompression?
    private var formulas: FormulaGuard
    /// Nil for JSON.
    private var csv: ArrowCSVWriter?
    private var json = ValueWriter()
    private var rowCount = 0

    /// - Parameters:
    ///   - path: its suffix selects the compression.
    ///   - guardsFormulas: whether an apostrophe is put before text that a spreadsheet would run as a formula.
    package init(
        schema: ArrowSchema, format: FileFormat, path: String, guardsFormulas: Bool
    ) throws {
        self.schema = schema
        formulas = FormulaGuard(isActive: guardsFormulas)
        compression = FileFormat.suffixes(of: path).compression
        guard format != .json else { return }
        let fields = schema.fields.map { field in
            let isGuarded = field.name.withBytes {
                formulas.guards($0, at: "the name of column \(field.name.quoted)")
            }
            return ArrowField(
                (isGuarded ? "'" : "") + field.name,
                Self.isNative(field.type) ? field.type : .largeUtf8)
        }
        csv = try ArrowCSVWriter(
            schema: ArrowSchema(fields),
            format: ArrowCSVFormat(separator: format == .tsv ? "\t" : ","))
    }

    /// Whether `ArrowCSVWriter` writes the type in the same form as `ValueWriter`.
    private static func isNative(_ type: ArrowType) -> Bool {
        switch type {
        case .int8, .int16, .int32, .int64, .float32, .float64, .utf8, .largeUtf8, .utf8View: true
        default: false
        }
    }

    /// The next bytes of the file: those of a batch, or, for nil, those that remain at the end.
    package mutating func encode(_ batch: ArrowRecordBatch?) throws -> ArrowBuffer {
        if let batch {
            if let fields = csv?.schema {
                let columns = try zip(batch.columns, schema.fields).map {
                    try csvColumn($0, $1.name)
                }
                try csv?.write(ArrowRecordBatch(schema: fields, columns: columns))
            } else {
                appendJSON(batch)
            }
            rowCount += batch.rowCount
        }
        let bytes = csv?.takeBytes() ?? ArrowBuffer(json.bytes)
        json.bytes.removeAll(keepingCapacity: true)
        guard let compression, !bytes.isEmpty || rowCount == 0 else { return bytes }
        return ArrowBuffer(try bytes.withUnsafeBytes { try compression.compressed($0) })
    }

    /// What the user should know about the file.
    package var notes: [String] { formulas.notes }

    private mutating func appendJSON(_ batch: ArrowRecordBatch) {
        // An object can't have a key twice, but a join's result may have two columns of one name.
        var names: Set<String> = []
        let keys = schema.fields.map { field in
            var (name, number) = (field.name, 0)
            while !names.insert(name).inserted {
                number += 1
                name = "\(field.name)_\(number)"
            }
            return Array("\(names.count > 1 ? "," : "")\(name.quoted):".utf8)
        }
        for row in 0..<batch.rowCount {
            json.bytes.append(UInt8(ascii: "{"))
            for (key, column) in zip(keys, batch.columns) {
                json.bytes += key
                json.append(json: column.value(at: row), column.type)
            }
            json.bytes += "}\n".utf8
        }
    }

    private mutating func csvColumn(_ array: ArrowArray, _ name: String) throws -> ArrowArray {
        let isNative = Self.isNative(array.type)
        let hasFormulas = {
            (0..<array.length).contains {
                !array.isNull($0) && array.withBytes(at: $0, FormulaGuard.isFormula)
            }
        }
        guard !isNative || array.type.isText && hasFormulas() else { return array }
        let mayBeFormula = array.type.valueType.isVariableLength || isBinary(array.type)
        let builder = ArrowColumnBuilder(
            isNative ? array.type : .largeUtf8, expectedCount: array.length)
        var writer = ValueWriter()
        for row in 0..<array.length {
            let value = array.value(at: row)
            if case .null = value {
                builder.appendNull()
                continue
            }
            writer.bytes.removeAll(keepingCapacity: true)
            writer.append(value, array.type)
            let number = rowCount + row + 1
            if mayBeFormula,
                writer.bytes.withUnsafeBytes({
                    formulas.guards($0, at: "row \(number), column \(name.quoted)")
                })
            {
                writer.bytes.insert(0x27, at: 0)
            }
            builder.append(writer.bytes)
        }
        return try builder.makeArray()
    }

    private func isBinary(_ type: ArrowType) -> Bool {
        if case .fixedSizeBinary = type { true } else { false }
    }
}
