/// What stands at the end of a file: its schema, and where its batches lie.
struct ArrowFileFooter {
    var schema: ArrowSchema
    var dictionaries: [ArrowFileBlock] = []
    var recordBatches: [ArrowFileBlock] = []
    var metadata: ArrowMetadata = [:]

    init(schema: ArrowSchema, metadata: ArrowMetadata) {
        self.schema = schema
        self.metadata = metadata
    }

    /// Finds and reads the footer of a file, and checks that its blocks lie in front of it.
    init(of file: ArrowBuffer) throws(ArrowError) {
        typealias Format = ArrowFileFormat
        let magic = Format.magic
        if !file.starts(with: magic, at: 0), file.count >= 4,
            let error = ArrowForeignFormat.error(
                first: file.slice(offset: 0, count: min(file.count, ArrowForeignFormat.byteCount)))
        {
            throw error
        }
        guard file.count >= Format.headByteCount + Format.tailByteCount,
            file.starts(with: magic, at: 0)
        else {
            throw ArrowError(
                .malformed,
                "this is not an Arrow IPC file: it doesn't begin with ARROW1; an IPC stream is read by "
                    + "ArrowStreamReader")
        }
        guard file.starts(with: magic, at: file.count - magic.count) else {
            throw ArrowError(
                .malformed,
                "the Arrow IPC file doesn't end with ARROW1: it is truncated, or was not finished")
        }
        let tail = file.slice(
            offset: file.count - Format.tailByteCount, count: Format.tailByteCount)
        let byteCount = Int(tail.load(Int32.self, at: 0))
        let bound = file.count - Format.headByteCount - Format.tailByteCount
        guard byteCount >= 0 && byteCount <= bound else {
            throw ArrowError(
                .malformed,
                "the Arrow IPC file claims a footer of \(byteCount) bytes, but has \(bound)")
        }
        let start = file.count - Format.tailByteCount - byteCount
        let footer = file.slice(offset: start, count: byteCount)
        defer { withExtendedLifetime(footer.owner) {} }
        let table = try FlatBufferTable.root(
            of: UnsafeRawBufferPointer(start: footer.base, count: footer.count))
        // Some writers leave it out; each message says its own.
        let version = try table.number(Format.FooterSlot.version, default: ArrowFormat.version5)
        guard version == ArrowFormat.version5 || version == ArrowFormat.version4 else {
            throw ArrowIPC.unsupportedVersion(version)
        }
        guard let schema = try table.table(Format.FooterSlot.schema) else {
            throw ArrowError(.malformed, "the Arrow IPC file's footer has no schema")
        }
        self.schema = try SchemaDecoder.decode(schema)
        metadata = try SchemaDecoder.metadata(of: table, Format.FooterSlot.metadata)
        dictionaries = try Self.blocks(table, Format.FooterSlot.dictionaries, end: start)
        recordBatches = try Self.blocks(table, Format.FooterSlot.recordBatches, end: start)
        try checkStart(file, footer: start)
    }

    /// Of files that were joined, the last one's footer is found, but it counts from that file's beginning.
    private func checkStart(_ file: ArrowBuffer, footer: Int) throws(ArrowError) {
        let ends = (dictionaries + recordBatches).map {
            Int($0.offset) + Int($0.metadataByteCount) + Int($0.bodyByteCount)
        }
        let end = ends.max() ?? Self.schemaEnd(file)
        // The last message may be followed by an end mark, of 8 bytes or of 4.
        for markByteCount in [0, 4, 8] {
            let start = footer - end - markByteCount
            guard start > 0, file.starts(with: ArrowFileFormat.magic, at: start) else { continue }
            throw ArrowError(
                .malformed,
                "the input is several Arrow IPC files, concatenated: read each file separately; only"
                    + " streams can be concatenated")
        }
    }

    /// Where the message behind the file's head ends: the first schema.
    private static func schemaEnd(_ file: ArrowBuffer) -> Int {
        let start = ArrowFileFormat.headByteCount
        let words = file.slice(offset: start, count: min(8, file.count - start))
        guard words.count == 8 else { return file.count }
        let hasMarker = words.load(UInt32.self, at: 0) == ArrowFormat.continuation
        return start + (hasMarker ? 8 : 4) + Int(words.load(Int32.self, at: hasMarker ? 1 : 0))
    }

    private static func blocks(
        _ table: FlatBufferTable, _ slot: Int, end: Int
    ) throws(ArrowError) -> [ArrowFileBlock] {
        let vector = try table.vector(slot, elementByteCount: ArrowFileFormat.blockByteCount)
        var blocks: [ArrowFileBlock] = []
        blocks.reserveCapacity(vector.count)
        for index in 0..<vector.count {
            let position = vector.position + index * ArrowFileFormat.blockByteCount
            let bytes = table.bytes
            let block = ArrowFileBlock(
                offset: try FlatBufferTable.read(Int64.self, bytes, at: position),
                metadataByteCount: try FlatBufferTable.read(Int32.self, bytes, at: position + 8),
                bodyByteCount: try FlatBufferTable.read(Int64.self, bytes, at: position + 16))
            let room = Int64(end) - Int64(block.metadataByteCount)
            guard
                block.metadataByteCount >= 0 && block.bodyByteCount >= 0
                    && block.bodyByteCount <= room && block.offset >= 0
                    && block.offset <= room - block.bodyByteCount
            else {
                throw ArrowError(
                    .malformed,
                    "the Arrow IPC file's footer lists a message of "
                        + "\(block.metadataByteCount) and \(block.bodyByteCount) bytes at offset "
                        + "\(block.offset), which is outside the file")
            }
            blocks.append(block)
        }
        return blocks
    }

    /// The footer's bytes, the size and the magic behind it not among them.
    func encode() -> [UInt8] {
        typealias Slot = ArrowFileFormat.FooterSlot
        var builder = FlatBufferBuilder()
        let metadata = ArrowIPC.encode(metadata, &builder)
        let batches = builder.vector(blocks: recordBatches)
        let dictionaries = builder.vector(blocks: dictionaries)
        let schema = ArrowIPC.encode(schema, &builder)
        let footer = builder.table { builder in
            builder.add(Slot.schema, schema)
            builder.add(Slot.dictionaries, dictionaries)
            builder.add(Slot.recordBatches, batches)
            if let metadata { builder.add(Slot.metadata, metadata) }
            builder.add(Slot.version, ArrowFormat.version5)
        }
        return builder.finish(root: footer)
    }
}

extension ArrowBuffer {
    /// Whether these bytes lie at an offset.
    func starts(with bytes: [UInt8], at offset: Int) -> Bool {
        guard offset >= 0 && offset <= count - bytes.count else { return false }
        return slice(offset: offset, count: bytes.count).withUnsafeBytes {
            $0.elementsEqual(bytes)
        }
    }
}
