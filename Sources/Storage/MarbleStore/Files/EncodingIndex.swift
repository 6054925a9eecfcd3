import MarbleArrow
import MarbleEnvironment

/// The second index of an encoded file (`docs/formats/table-file.md`): the table's schema, each column's encoding, and the
/// location and checksum of every buffer. Unlike the first index, it may differ between replicas.
struct EncodingIndex: Sendable {
    /// The schema of the decoded rows.
    let schema: ArrowSchema
    /// For each batch, the size of its body in a plain file.
    let plainByteCounts: [Int]
    private let file: ArrowBuffer
    private let words: ArrowBuffer
    private let encodings: [ColumnEncoding]
    private let storedTypes: [ArrowType]
    private let messages: (byteCount: Int, checksum: Int)
    /// The position of the directory among the words.
    private let directory: Int

    /// Keeps sums over all batches of a table from overflowing.
    private static let plainByteCountMax: Int = 1 << 40

    func hasDictionary(for column: Int) -> Bool {
        if case .dictionary = encodings[column] { true } else { false }
    }

    /// Reads 64-bit words.
    private struct Cursor {
        let words: ArrowBuffer
        var position: Int = 0

        mutating func next(atMost limit: Int = .max) throws(ArrowError) -> Int {
            guard position < words.count / 8,
                let word = Int(exactly: words.load(UInt64.self, at: position)), word <= limit
            else { throw .corruptEncoding }
            position += 1
            return word
        }
    }

    init(_ words: ArrowBuffer, of file: ArrowBuffer, batchCount: Int) throws(ArrowError) {
        var cursor = Cursor(words: words)
        messages = (try cursor.next(atMost: file.count), try cursor.next())
        let schemaByteCount: Int = try cursor.next(atMost: words.count - 24)
        schema = try ArrowIPC.decodeEncapsulatedSchema(
            words.slice(offset: 24, count: schemaByteCount))
        cursor.position += (schemaByteCount + 7) / 8
        var (encodings, storedTypes): ([ColumnEncoding], [ArrowType]) = ([], [])
        for field in schema.fields {
            guard let encoding = ColumnEncoding(word: try cursor.next()),
                StoredLayout.supports(field.type), let type = encoding.storedType(of: field.type)
            else { throw .corruptEncoding }
            encodings.append(encoding)
            storedTypes.append(type)
        }
        var plainByteCounts: [Int] = []
        for _ in 0..<batchCount {
            plainByteCounts.append(try cursor.next(atMost: Self.plainByteCountMax))
        }
        self.file = file
        self.words = words
        self.encodings = encodings
        self.storedTypes = storedTypes
        self.plainByteCounts = plainByteCounts
        directory = cursor.position
    }

    /// Whether all Arrow messages are as they were written, including the metadata that only other readers use.
    var hasIntactMessages: Bool {
        file.slice(offset: 0, count: messages.byteCount).withUnsafeBytes { CRC32C.checksum($0) }
            == messages.checksum
    }

    /// How thoroughly a column is checked. Reading is memory-safe at every level.
    enum Verification {
        case none
        case checksums
        /// The checksums, and the Arrow format's rules for every value.
        case values
    }

    /// Returns a column of a batch. Throws `malformed` if it is corrupt.
    func column(_ position: Int, ofBatch batch: Int, _ verification: Verification)
        throws(ArrowError) -> (column: EncodedColumn, rowCount: Int)
    {
        let type: ArrowType = schema.fields[position].type
        let stored = try array(storedTypes[position], position, row: batch + 1, verification)
        let dictionary: ArrowArray? = try dictionary(of: position, verification)
        guard dictionary == nil || stored.length <= DictionaryBuilder.rowCountMax else {
            throw .corruptEncoding
        }
        return (try EncodedColumn(stored, of: type, dictionary: dictionary), stored.length)
    }

    /// Nil for a column with another encoding.
    func dictionary(of position: Int, _ verification: Verification) throws(ArrowError)
        -> ArrowArray?
    {
        guard case .dictionary = encodings[position] else { return nil }
        let values: StoredArray = try array(
            schema.fields[position].type, position, row: 0, verification)
        guard values.nullCount == 0, values.length <= DictionaryBuilder.valueCountMax,
            !values.isCompressed
        else { throw .corruptEncoding }
        return try values.array(0..<values.length)
    }

    /// Computes the checksums of a column's blocks. Throws `malformed` if the column is corrupt.
    func blockChecksums(of position: Int, inBatch batch: Int) throws(ArrowError) -> ColumnChecksums
    {
        func blocks(_ type: ArrowType, row: Int) throws(ArrowError) -> ArrayChecksums {
            let (array, checksum) = try locate(type, position, row: row)
            var sum: UInt32 = 0
            let blocks = ArrayChecksums(array, continuing: &sum)
            guard sum == checksum else { throw .corruptEncoding }
            return blocks
        }
        var dictionary: ArrayChecksums?
        if case .dictionary = encodings[position] {
            dictionary = try blocks(schema.fields[position].type, row: 0)
        }
        return ColumnChecksums(
            position: position, values: try blocks(storedTypes[position], row: batch + 1),
            dictionary: dictionary)
    }

    private func array(_ type: ArrowType, _ column: Int, row: Int, _ verification: Verification)
        throws(ArrowError) -> StoredArray
    {
        let (array, checksum) = try locate(type, column, row: row)
        guard verification == .none || array.checksum() == checksum else { throw .corruptEncoding }
        if verification == .values { _ = try array.array(0..<array.length, validation: .full) }
        return array
    }

    /// - Parameter row: The row of the directory: 0 for the dictionaries, then one per batch.
    private func locate(_ type: ArrowType, _ column: Int, row: Int)
        throws(ArrowError) -> (array: StoredArray, checksum: Int)
    {
        var cursor = Cursor(
            words: words, position: directory + 2 * (row * encodings.count + column))
        let (start, checksum) = (try cursor.next(atMost: words.count), try cursor.next())
        cursor.position = directory + 2 * (plainByteCounts.count + 1) * encodings.count + start
        return (try array(type, &cursor), checksum)
    }

    private func array(_ type: ArrowType, _ cursor: inout Cursor) throws(ArrowError) -> StoredArray
    {
        guard let layout = StoredLayout(type) else { throw .corruptEncoding }
        let length: Int = try cursor.next(atMost: ArrowLimits.rowCountMax)
        let nullCount: Int = try cursor.next(atMost: length)
        var buffers: [StoredBuffer] = []
        let dataBufferCount: Int = layout == .view ? try cursor.next(atMost: words.count) : 0
        for _ in 0..<layout.bufferCount + dataBufferCount {
            let offset: Int = try cursor.next(atMost: file.count)
            let stored = file.slice(
                offset: offset, count: try cursor.next(atMost: file.count - offset))
            buffers.append(try StoredBuffer(stored: stored, byteCount: try cursor.next()))
        }
        var children: [StoredArray] = []
        for child in type.children { children.append(try array(child.type, &cursor)) }
        return StoredArray(
            type: type, layout: layout, length: length, nullCount: nullCount, buffers: buffers,
            children: children)
    }
}

/// Writes an `EncodingIndex`. Append each column's dictionary, then the columns of each batch.
struct EncodingIndexWriter {
    /// About what a column of a batch takes in the index.
    static let columnByteCountEstimate: Int = 96

    private var head: [UInt8] = []
    private var directory: [Int] = []
    private var arrays: [Int] = []

    init(schema: ArrowSchema, encodings: [ColumnEncoding], plainByteCounts: [Int]) {
        let encoded: [UInt8] = ArrowIPC.encodeEncapsulatedSchema(schema)
        head = Self.bytes([encoded.count]) + encoded
        while head.count % 8 != 0 { head.append(0) }
        head += Self.bytes(encodings.map(\.word) + plainByteCounts)
    }

    mutating func appendNoDictionary() { directory += [0, 0] }

    /// - Parameter offsets: The offsets in the file of the array's buffers, depth first. They are removed.
    mutating func append(_ array: StoredArray, offsets: inout ArraySlice<Int>) {
        directory += [arrays.count, Int(array.checksum())]
        describe(array, &offsets)
    }

    private mutating func describe(_ array: StoredArray, _ offsets: inout ArraySlice<Int>) {
        arrays += [array.length, array.nullCount]
        if array.layout == .view { arrays.append(array.buffers.count - array.layout.bufferCount) }
        for buffer in array.buffers {
            arrays += [offsets.removeFirst(), buffer.stored.count, buffer.byteCount]
        }
        for child in array.children { describe(child, &offsets) }
    }

    func bytes(messagesByteCount: Int, messagesChecksum: UInt32) -> [UInt8] {
        Self.bytes([messagesByteCount, Int(messagesChecksum)]) + head
            + Self.bytes(directory + arrays)
    }

    private static func bytes(_ words: [Int]) -> [UInt8] {
        words.map { UInt64($0).littleEndian }.withUnsafeBytes { [UInt8]($0) }
    }
}

extension ColumnEncoding {
    fileprivate var word: Int {
        switch self {
        case .plain: 0
        case .narrow(let width): 1 << 8 | width
        case .dictionary(let width): 2 << 8 | width
        }
    }

    fileprivate init?(word: Int) {
        switch (word >> 8, word & 0xFF) {
        case (0, 0): self = .plain
        case (1, let width): self = .narrow(width: width)
        case (2, let width): self = .dictionary(codeWidth: width)
        default: return nil
        }
    }
}
