/// A random-access reader for the IPC file format, which returns batches as views of the file's
/// bytes.
///
/// The footer and dictionaries are read and validated at initialization, and each batch on access.
/// Copies of a reader can be used concurrently on different threads.
public struct ArrowFileReader: Sendable {
    /// The schema of every batch.
    public let schema: ArrowSchema
    /// The file's custom metadata, which is separate from the schema's.
    public let metadata: ArrowMetadata

    private let file: ArrowBuffer
    private let blocks: [ArrowFileBlock]
    private let validation: ArrowValidation
    private let uncompressedByteCountMax: Int
    private var dictionaries = ArrowDictionaries()

    /// Reads the footer and the dictionaries of a file in memory.
    ///
    /// - Parameters:
    ///   - file: The file's bytes.
    ///   - validation: The level of validation for batches.
    ///   - uncompressedByteCountMax: The maximum decompressed size of a batch. A larger compressed
    ///     batch is rejected with `limitExceeded`.
    /// - Throws: `malformed` if the file is incomplete or its footer or a dictionary is corrupt,
    ///   and the schema errors of `ArrowIPC.decodeMessage`.
    public init(
        _ file: ArrowBuffer, validation: ArrowValidation = .full,
        uncompressedByteCountMax: Int = ArrowLimits.uncompressedByteCountMax
    ) throws(ArrowError) {
        try self.init(
            file, validation: validation, uncompressedByteCountMax: uncompressedByteCountMax,
            readsDictionaries: true)
    }

    /// Reads only the footer. Batches with dictionaries cannot be read.
    package init(footerOf file: ArrowBuffer) throws(ArrowError) {
        try self.init(
            file, validation: .structure,
            uncompressedByteCountMax: ArrowLimits.uncompressedByteCountMax, readsDictionaries: false
        )
    }

    private init(
        _ file: ArrowBuffer, validation: ArrowValidation, uncompressedByteCountMax: Int,
        readsDictionaries: Bool
    ) throws(ArrowError) {
        let footer = try ArrowFileFooter(of: file)
        schema = footer.schema
        metadata = footer.metadata
        blocks = footer.recordBatches
        self.file = file
        self.validation = validation
        self.uncompressedByteCountMax = uncompressedByteCountMax
        if readsDictionaries { try readDictionaries(footer.dictionaries) }
    }

    private mutating func readDictionaries(_ blocks: [ArrowFileBlock]) throws(ArrowError) {
        var read: Set<Int64> = []
        for block in blocks {
            guard case .dictionaryBatch(let header) = try message(of: block) else {
                throw ArrowError(
                    .malformed, "a dictionary of the Arrow IPC file is a message of another kind")
            }
            guard read.insert(header.id).inserted || header.isDelta else {
                throw ArrowError(
                    .malformed,
                    "the Arrow IPC file has two dictionaries with the ID \(header.id)")
            }
            try dictionaries.read(
                header, body: body(of: block), schema: schema, validation: validation,
                uncompressedByteCountMax: uncompressedByteCountMax)
        }
        try dictionaries.settle()
    }

    /// Maps a file into memory and reads its footer. See `ArrowBuffer(mappingFileAt:)` for the
    /// constraints of memory mapping, and the initializer for in-memory files for the parameters.
    public init(
        path: String, validation: ArrowValidation = .full,
        uncompressedByteCountMax: Int = ArrowLimits.uncompressedByteCountMax
    ) throws(ArrowError) {
        try self.init(
            ArrowBuffer(mappingFileAt: path), validation: validation,
            uncompressedByteCountMax: uncompressedByteCountMax)
    }

    /// The number of batches.
    public var batchCount: Int {
        blocks.count
    }

    /// Returns the batch at an index. Its columns are views of the file, unless it is compressed.
    ///
    /// Traps if the index is out of bounds. Throws `malformed` if the batch is corrupt or does not
    /// match the file's schema, and `limitExceeded` if it exceeds a limit.
    public func batch(at index: Int) throws(ArrowError) -> ArrowRecordBatch {
        precondition(index >= 0 && index < blocks.count, "batch \(index) of \(blocks.count)")
        let block = blocks[index]
        guard case .recordBatch(let header) = try message(of: block) else {
            throw ArrowError(
                .malformed, "batch \(index) of the Arrow IPC file is a message of another kind")
        }
        guard schema.hasDictionaries else {
            return try ArrowIPC.decodeRecordBatch(
                header: header, body: body(of: block), schema: schema, validation: validation,
                uncompressedByteCountMax: uncompressedByteCountMax)
        }
        var dictionaries = dictionaries
        return try ArrowIPC.decodeRecordBatch(
            header: header, body: body(of: block), schema: schema, dictionaries: &dictionaries,
            validation: validation, uncompressedByteCountMax: uncompressedByteCountMax)
    }

    /// All batches in the order of the file. Throws as `batch(at:)` does.
    public func batches() throws(ArrowError) -> [ArrowRecordBatch] {
        var batches: [ArrowRecordBatch] = []
        batches.reserveCapacity(blocks.count)
        for index in blocks.indices { batches.append(try batch(at: index)) }
        return batches
    }

    /// How many bytes the buffers of a batch take in the file, by the footer alone.
    package func bodyByteCount(at index: Int) -> Int { Int(blocks[index].bodyByteCount) }

    /// The footer's schema. Throws `malformed` unless the file begins with the same one.
    package func confirmedSchema() throws(ArrowError) -> ArrowSchema {
        let start = ArrowFileFormat.headByteCount
        let head = ArrowFileBlock(
            offset: Int64(start), metadataByteCount: .init(clamping: file.count - start),
            bodyByteCount: 0)
        guard case .schema(let first) = try message(of: head), first == schema else {
            throw ArrowError(
                .malformed,
                "the Arrow IPC file begins with a schema that differs from the one in its footer")
        }
        return schema
    }

    /// Blocks were checked to lie in the file when the footer was read.
    private func message(of block: ArrowFileBlock) throws(ArrowError) -> ArrowMessage {
        let bytes = file.slice(
            offset: Int(block.offset), count: Int(block.metadataByteCount))
        let hasMarker =
            bytes.count >= 4 && bytes.load(UInt32.self, at: 0) == ArrowFormat.continuation
        let prefixByteCount = hasMarker ? ArrowFormat.prefixByteCount : 4
        guard bytes.count >= prefixByteCount else { throw damaged(block) }
        let size = Int(bytes.load(Int32.self, at: hasMarker ? 1 : 0))
        guard size >= 0 && size <= bytes.count - prefixByteCount else { throw damaged(block) }
        return try ArrowIPC.decodeMessage(
            header: bytes.slice(offset: prefixByteCount, count: size))
    }

    private func body(of block: ArrowFileBlock) -> ArrowBuffer {
        file.slice(
            offset: Int(block.offset) + Int(block.metadataByteCount),
            count: Int(block.bodyByteCount))
    }

    private func damaged(_ block: ArrowFileBlock) -> ArrowError {
        ArrowError(
            .malformed,
            "the Arrow IPC file has no message at \(block.offset), although its footer lists one "
                + "there; the file is damaged")
    }
}
