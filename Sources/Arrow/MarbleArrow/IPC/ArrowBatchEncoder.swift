/// Encodes the batches of one stream as IPC messages. A dictionary is sent before the first batch
/// that uses it, and again whenever it changes.
public struct ArrowBatchEncoder: Sendable {
    /// The schema for the stream's first message, with dictionary IDs assigned from 0.
    public let schema: ArrowSchema
    /// How the messages' buffers are compressed.
    public let compression: ArrowCompression
    /// What was sent of each dictionary last.
    private var sent: [Int64: ArrowArray] = [:]

    /// Creates an encoder for a stream with the given schema.
    public init(schema: ArrowSchema, compression: ArrowCompression = .none) {
        self.schema = schema.numberingDictionaries
        self.compression = compression
    }

    /// Returns the messages for a batch, in sending order: any dictionary batches, then the record
    /// batch. A dictionary that has grown is sent as a delta. Traps if the batch does not match the
    /// schema.
    public mutating func encode(_ batch: ArrowRecordBatch) -> [ArrowEncodedRecordBatch] {
        let encoded = ArrowIPC.encodeRecordBatch(batch, compression: compression)
        guard schema.hasDictionaries else { return [encoded] }
        precondition(
            batch.schema.hasSameTypes(as: schema), "the batch doesn't match the encoder's schema")
        var messages: [ArrowEncodedRecordBatch] = []
        var next = 0
        for column in batch.columns { appendDictionaries(of: column, &next, &messages) }
        return messages + [encoded]
    }

    /// `next` counts the dictionaries in the order in which the schema has them.
    private mutating func appendDictionaries(
        of array: ArrowArray, isInside: Bool = false, _ next: inout Int,
        _ messages: inout [ArrowEncodedRecordBatch]
    ) {
        if let dictionary = array.dictionary {
            let entry = schema.dictionaries[next]
            next += 1
            // A dictionary's own dictionaries come first.
            appendDictionaries(of: dictionary, isInside: true, &next, &messages)
            let isAlone = !isInside && entry.nestedCount == 0
            append(dictionary, id: entry.id, isAlone: isAlone, &messages)
        }
        for child in array.children {
            appendDictionaries(of: child, isInside: isInside, &next, &messages)
        }
    }

    /// Dictionaries inside of others are always sent whole: what their numbers mean to a reader that
    /// has an earlier one is not for sure.
    private mutating func append(
        _ dictionary: ArrowArray, id: Int64, isAlone: Bool,
        _ messages: inout [ArrowEncodedRecordBatch]
    ) {
        let old = sent[id]
        if let old, old.sharesMemory(with: dictionary) { return }
        sent[id] = dictionary
        guard isAlone, let old, old.length <= dictionary.length,
            old.hasSameValues(0..<old.length, as: dictionary, from: 0)
        else {
            messages.append(encode(dictionary, id: id, isDelta: false))
            return
        }
        let added = dictionary.length - old.length
        if added == 0 { return }
        messages.append(
            encode(dictionary.slice(offset: old.length, length: added), id: id, isDelta: true))
    }

    private func encode(
        _ values: ArrowArray, id: Int64, isDelta: Bool
    ) -> ArrowEncodedRecordBatch {
        ArrowIPC.encodeDictionaryBatch(values, id: id, isDelta: isDelta).compressed(compression)
    }
}
