/// An incremental reader for the IPC stream format that accepts chunks of any size.
///
/// Append each chunk, then call `next` until it returns nil. Memory use depends on the bytes
/// received, not on the sizes that messages declare. A body that arrives in one chunk is not
/// copied.
public struct ArrowStreamReader {
    /// An element of a stream.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Event: Sendable {
        /// The schema, which is always the first event and occurs once.
        case schema(ArrowSchema)
        /// A record batch with the stream's schema.
        case recordBatch(ArrowRecordBatch)
        /// The end of the stream. Subsequent bytes are not read until you call `beginNextStream`.
        case end
    }

    private enum State {
        case prefix
        case metadata(byteCount: Int)
        case body(RecordBatchHeader)
        case dictionary(DictionaryBatchHeader)
        case ended
    }

    /// The stream's schema, once it has arrived.
    public private(set) var schema: ArrowSchema?
    private let bodyByteCountMax: Int
    private let validation: ArrowValidation
    private var state = State.prefix
    private var followsAnother = false
    private var input = ArrowInputQueue()
    private var dictionaries: ArrowDictionaries

    /// Creates a reader.
    ///
    /// - Parameters:
    ///   - bodyByteCountMax: The maximum size of a message body, before and after decompression,
    ///     and the maximum total size of the dictionaries. Larger input is rejected with
    ///     `limitExceeded`.
    ///   - validation: The level of validation for batches.
    public init(bodyByteCountMax: Int = 1 << 30, validation: ArrowValidation = .full) {
        self.bodyByteCountMax = bodyByteCountMax
        self.validation = validation
        dictionaries = ArrowDictionaries(byteCountMax: bodyByteCountMax)
    }

    /// Appends a chunk of input.
    public mutating func append(_ bytes: ArrowBuffer) {
        if case .ended = state { return }
        input.append(bytes)
    }

    /// Continues with the next stream, which has its own schema. Use this method to read
    /// concatenated streams. Traps if the current stream has not ended.
    public mutating func beginNextStream() {
        guard case .ended = state else { preconditionFailure("the stream hasn't ended") }
        state = .prefix
        schema = nil
        followsAnother = true
        dictionaries = ArrowDictionaries(byteCountMax: bodyByteCountMax)
    }

    /// Whether the input may end here: between two messages, or after the end of the stream.
    public var isAtMessageBoundary: Bool {
        switch state {
        case .ended: true
        case .prefix: input.byteCount == 0 && (schema != nil || followsAnother)
        case .metadata, .body, .dictionary: false
        }
    }

    /// Returns the next event, or nil if more input is needed. The reader cannot continue after an
    /// error. Throws the errors of `ArrowIPC.decodeMessage` and `decodeRecordBatch`.
    public mutating func next() throws(ArrowError) -> Event? {
        while true {
            switch state {
            case .ended: return nil
            case .prefix:
                guard try readPrefix() else { return nil }
                if case .ended = state { return .end }
            case .metadata(let byteCount):
                guard let metadata = input.take(byteCount) else { return nil }
                if let event = try read(metadata) { return event }
            case .body(let header):
                guard let body = input.take(header.bodyByteCount) else { return nil }
                state = .prefix
                return .recordBatch(try decode(header, body))
            case .dictionary(let header):
                guard let body = input.take(header.values.bodyByteCount) else { return nil }
                state = .prefix
                try dictionaries.read(
                    header, body: body, schema: try startedSchema(), validation: validation,
                    uncompressedByteCountMax: bodyByteCountMax)
            }
        }
    }

    /// Reads a message's size. Streams from before Arrow 0.15 have no continuation marker.
    private mutating func readPrefix() throws(ArrowError) -> Bool {
        let first = input.peek(schema == nil ? ArrowForeignFormat.byteCount : 4)
        guard first.count >= 4 else { return false }
        let hasMarker = first.load(UInt32.self, at: 0) == ArrowFormat.continuation
        if schema == nil, !hasMarker, let error = ArrowForeignFormat.error(first: first) {
            throw error
        }
        let prefixByteCount = hasMarker ? ArrowFormat.prefixByteCount : 4
        guard let prefix = input.take(prefixByteCount) else { return false }
        let size = prefix.load(Int32.self, at: hasMarker ? 1 : 0)
        guard size >= 0 && size <= ArrowLimits.metadataByteCountMax else {
            guard schema != nil || hasMarker else {
                let what = followsAnother ? "the data after the end of the stream" : "this"
                throw ArrowError(
                    .malformed,
                    "\(what) isn't Arrow: it doesn't begin like an Arrow IPC stream or file"
                )
            }
            throw ArrowError(
                .malformed,
                "a message claims \(size) bytes of metadata; the limit is "
                    + "\(ArrowLimits.metadataByteCountMax): this is not an Arrow IPC stream")
        }
        state = size == 0 ? .ended : .metadata(byteCount: Int(size))
        return true
    }

    private mutating func read(_ metadata: ArrowBuffer) throws(ArrowError) -> Event? {
        switch try ArrowIPC.decodeMessage(header: metadata) {
        case .schema(let schema):
            guard self.schema == nil else {
                throw ArrowError(.malformed, "the stream has a second schema")
            }
            self.schema = schema
            state = .prefix
            return .schema(schema)
        case .recordBatch(let header):
            try checkSize(header)
            state = .body(header)
            return nil
        case .dictionaryBatch(let header):
            try checkSize(header.values)
            state = .dictionary(header)
            return nil
        }
    }

    private func checkSize(_ header: RecordBatchHeader) throws(ArrowError) {
        guard header.bodyByteCount <= bodyByteCountMax else {
            throw ArrowError(
                .limitExceeded,
                "a record batch has \(header.bodyByteCount) bytes; the limit is "
                    + "\(bodyByteCountMax): write smaller batches")
        }
    }

    private func startedSchema() throws(ArrowError) -> ArrowSchema {
        guard let schema else {
            throw ArrowError(.malformed, "the stream has a batch before its schema")
        }
        return schema
    }

    private mutating func decode(
        _ header: RecordBatchHeader, _ body: ArrowBuffer
    ) throws(ArrowError) -> ArrowRecordBatch {
        let schema = try startedSchema()
        guard schema.hasDictionaries else {
            return try ArrowIPC.decodeRecordBatch(
                header: header, body: body, schema: schema, validation: validation,
                uncompressedByteCountMax: bodyByteCountMax)
        }
        return try ArrowIPC.decodeRecordBatch(
            header: header, body: body, schema: schema, dictionaries: &dictionaries,
            validation: validation, uncompressedByteCountMax: bodyByteCountMax)
    }
}
