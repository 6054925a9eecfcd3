import MarbleArrow

/// Encodes the batches of one column of a file.
///
/// An Arrow file has one schema, so all batches need the same encoding. The encoder starts with the most compact one, and
/// re-encodes the earlier batches when a batch does not fit. Encodings only widen, so that happens a few times at most.
struct ColumnEncoder {
    private let field: ArrowField
    private let compresses: Bool
    private let narrows: Bool
    /// Nil once a dictionary no longer pays.
    private var builder: DictionaryBuilder?
    /// The bits that the widest value so far needs.
    private var bitCount: Int = 0
    private var rowCount: Int = 0
    private(set) var encoding: ColumnEncoding = .plain
    private(set) var batches: [StoredArray] = []

    /// On average, a value must occur this often for a dictionary to be used.
    private static let repetitionsMin: Int = 4

    /// - Parameter isKey: Key columns are never compressed, because every write searches them in place.
    init(_ field: ArrowField, isKey: Bool) {
        self.field = field
        compresses = !isKey
        // Other Arrow readers require the storage type of an extension type.
        let keepsType: Bool = field.extensionName != nil
        narrows =
            !keepsType && ColumnEncoding.narrowest(for: field.type, bitCount: 0) != .plain
            && (!isKey || field.type.integerSignedness != nil)
        if !keepsType, DictionaryBuilder.supports(field.type) {
            builder = DictionaryBuilder(field.type)
        }
    }

    var storedByteCount: Int {
        batches.reduce(builder?.bytes.count ?? 0) { $0 + $1.storedByteCount }
    }

    /// The dictionary; nil for other encodings.
    func dictionary() throws(ArrowError) -> ArrowArray? { try builder?.values() }

    /// The field in the file's Arrow schema.
    var storedField: ArrowField {
        guard encoding != .plain, let type = encoding.storedType(of: field.type) else {
            return field
        }
        var stored: ArrowField = field
        stored.type = builder == nil ? type : .dictionary(of: field.type, index: type)
        stored.metadata[TableFileFormat.typeMetadataKey] = "\(field.type)"
        return stored
    }

    mutating func append(_ array: ArrowArray) throws(ArrowError) {
        rowCount += array.length
        let knownByteCount: Int = builder?.bytes.count ?? 0
        var codes: ArrowBuffer? = builder?.codes(
            of: array, valueCountMax: rowCount / Self.repetitionsMin)
        if codes != nil {
            builder?.bytes[knownByteCount...].withUnsafeBytes { bitCount = widened(by: $0) }
        } else if narrows {
            values(of: array).withUnsafeBytes { bitCount = widened(by: $0) }
        }
        var next: ColumnEncoding =
            narrows ? .narrowest(for: field.type, bitCount: bitCount) : .plain
        let width: Int = next.storedType(of: field.type)?.byteWidth ?? .max
        if codes != nil, let codeWidth = builder?.codeWidth, codeWidth < width {
            next = .dictionary(codeWidth: codeWidth)
        } else {
            codes = nil
        }
        if next != encoding, !batches.isEmpty { try reencode(as: next) }
        encoding = next
        if codes == nil { builder = nil }
        batches.append(try store(array, numbers: codes.map { ($0, 2) }, as: next))
    }

    private func widened(by values: UnsafeRawBufferPointer) -> Int {
        guard narrows, let base = values.baseAddress, let width = field.type.byteWidth else {
            return bitCount
        }
        return max(
            bitCount,
            NumberCoding.bitCount(
                base, count: values.count / width, width: width,
                isSigned: field.type.integerSignedness ?? true))
    }

    private func values(of array: ArrowArray) -> ArrowBuffer {
        let width: Int = array.type.byteWidth ?? 0
        return array.values.slice(offset: array.offset * width, count: array.length * width)
    }

    private mutating func reencode(as next: ColumnEncoding) throws(ArrowError) {
        let dictionary: ArrowArray? = try dictionary()
        for (index, batch) in batches.enumerated() {
            let column = try EncodedColumn(batch, of: field.type, dictionary: dictionary)
            let rows: Range<Int> = 0..<batch.length
            // Wider codes are the same numbers.
            if case .dictionary = next {
                batches[index] = try store(column.stored(rows), numbers: nil, as: next)
            } else {
                batches[index] = try store(column.array(rows), numbers: nil, as: next)
            }
        }
    }

    /// - Parameter numbers: What to store in place of the array's own values.
    private func store(
        _ array: ArrowArray, numbers: (buffer: ArrowBuffer, width: Int)?,
        as encoding: ColumnEncoding
    ) throws(ArrowError) -> StoredArray {
        guard encoding != .plain, let type = encoding.storedType(of: field.type),
            let width = type.byteWidth
        else { return StoredArray(array, compresses: compresses) }
        let source = numbers ?? (values(of: array), array.type.byteWidth ?? 0)
        let target = RawMemory(byteCount: array.length * width)
        source.buffer.withBase {
            NumberCoding.convert(
                $0, width: source.width, to: target.base, width: width, count: array.length)
        }
        let stored = try ArrowArray(
            type: type, length: array.length, validity: array.alignedValidity,
            buffers: [target.buffer(byteCount: array.length * width)], validation: .structure)
        return StoredArray(stored, compresses: compresses)
    }
}
