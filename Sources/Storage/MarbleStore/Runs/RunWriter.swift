import MarbleArrow

/// Writes the live rows of chunks into files: by their keys, or as they lie where there are none.
///
/// The files depend on the rows alone, not on how they lie in chunks, so that all replicas have the same ones.
struct RunWriter {
    /// What a batch may have. Flight carries it in one message that all clients take.
    private static let batchByteCountMax = (4 << 20) - (256 << 10)
    private static let batchRowCountMax = 65536
    private static let fileRowCountMax = 1 << 20
    private static let fileByteCountMax = 64 << 20
    /// Rows of variable length are measured in blocks.
    private static let blockRowCountMax = 4096
    private static let blockRowCountMin = 64

    private let directory: TableDirectory
    private let schema: ArrowSchema
    private let keyColumns: [Int]
    private let name: String
    private let compresses: Bool
    /// Nil if rows differ in length.
    private let rowsPerBatch: Int?
    /// Whether a block can be a slice of its chunk. Only with flat columns does a slice have the same `byteCount` as a copy.
    private let slicesBlocks: Bool

    private var gather: ArrowGather
    private var sources: [Int?] = []
    /// The checked and decoded rows of the chunks that are being read, and how many rows were taken from each chunk.
    private var open: [ArrowRecordBatch?] = []
    private var takenCounts: [Int] = []
    /// Whether a chunk's open batch has only its live rows.
    private var isCompacted: [Bool] = []
    /// The batches of files that were read since their last check, by chunk.
    private var inputs: [Int: ChunkRows] = [:]
    private var blockRowCount: Int
    private var blocks: [ArrowRecordBatch] = []
    private var blocksByteCount = 0
    private var hasSlice: Bool = false
    /// The rows that were not copied into a block.
    private(set) var slicedRowCount: Int = 0
    private var file: TableFileWriter?
    private var files: [TableFile] = []

    init(
        directory: TableDirectory, schema: ArrowSchema, keyColumns: [Int], name: String,
        compresses: Bool
    ) {
        self.compresses = compresses
        self.directory = directory
        self.schema = schema
        self.keyColumns = keyColumns
        self.name = name
        gather = ArrowGather(schema: schema)
        let widths = schema.fields.map { field in
            field.type == .bool ? 1 : field.type.byteWidth
        }
        slicesBlocks =
            widths.contains(nil)
            && schema.fields.allSatisfy { field in
                switch StoredLayout(field.type) {
                case .bits, .fixed, .variable: true
                default: false
                }
            }
        if widths.contains(nil) {
            rowsPerBatch = nil
            blockRowCount = Self.blockRowCountMin
        } else {
            let rowByteCount = widths.reduce(1) { $0 + ($1 ?? 0) + 1 }
            let fitting = Self.batchByteCountMax / rowByteCount / 64 * 64
            blockRowCount = min(max(fitting, 64), Self.batchRowCountMax)
            rowsPerBatch = blockRowCount
        }
    }

    mutating func write(_ chunks: [RowChunk]) throws(StoreError) -> [TableFile] {
        var steps: StoreScanSteps =
            keyColumns.isEmpty
            ? .stored(StoredScanSteps(chunks))
            : .merged(try MergeScanSteps(chunks, schema: schema, descending: false))
        sources = [Int?](repeating: nil, count: steps.chunkCount)
        open = Array(repeating: nil, count: steps.chunkCount)
        takenCounts = Array(repeating: 0, count: steps.chunkCount)
        isCompacted = Array(repeating: false, count: steps.chunkCount)
        var due: [ScanStep] = []
        repeat {
            due.removeAll(keepingCapacity: true)
            try steps.next(&due)
            for step in due {
                try append(step.rows, of: step.chunk, steps.chunk(step.chunk))
            }
        } while !due.isEmpty
        return try finish()
    }

    /// Writes the next rows of a table without a key. `finish` must follow the last ones.
    mutating func append(_ batch: ArrowRecordBatch) throws(StoreError) {
        (sources, open, takenCounts, isCompacted) = ([nil], [nil], [0], [false])
        let chunk = RowChunk(ChunkRows(batch: batch, keys: nil), level: .full)
        try append(0..<batch.rowCount, of: 0, chunk)
    }

    mutating func finish() throws(StoreError) -> [TableFile] {
        try finishBlock()
        try finishBatch()
        try finishFile()
        return files
    }

    /// Removes the file that isn't complete. Those that are stay until they are written again, or found unused.
    func abandon() { file?.abandon() }

    private mutating func append(
        _ rows: Range<Int>, of chunk: Int, _ source: RowChunk
    ) throws(StoreError) {
        // The gatherer retains its sources until a block is full, so decoded batches must not consist of mostly dead rows.
        if open[chunk] == nil {
            if source.rows.stored != nil { inputs[chunk] = source.rows }
            isCompacted[chunk] =
                source.liveCount < source.rowCount / 2 && source.rows.stored?.isEncoded == true
            open[chunk] =
                isCompacted[chunk] ? try source.liveRows() : try source.rows.read(columns: nil)
        }
        // The live rows of a file's batch come in their stored order.
        var rows = isCompacted[chunk] ? takenCounts[chunk]..<takenCounts[chunk] + rows.count : rows
        takenCounts[chunk] += rows.count
        defer { if takenCounts[chunk] >= source.liveCount { open[chunk] = nil } }
        while !rows.isEmpty {
            let count = min(rows.count, blockRowCount - gather.rowCount)
            let part = rows.lowerBound..<rows.lowerBound + count
            rows = part.upperBound..<rows.upperBound
            if count == rowsPerBatch, count == source.rowCount, source.rows.stored != nil,
                let batch = open[chunk]
            {
                // A batch of a file, as it lies: a copy would be the same.
                try add(batch)
                continue
            }
            if slicesBlocks, count == blockRowCount, source.rows.stored == nil,
                let batch = open[chunk]
            {
                let slice: ArrowRecordBatch = batch.slice(offset: part.lowerBound, length: count)
                try add(gathering { try slice.with(schema: schema) })
                (hasSlice, slicedRowCount) = (true, slicedRowCount + count)
                continue
            }
            if sources[chunk] == nil, let batch = open[chunk] {
                sources[chunk] = try gathering { try gather.addSource(batch) }
            }
            gather.append(source: sources[chunk] ?? 0, rows: part)
            if gather.rowCount == blockRowCount { try finishBlock() }
        }
    }

    private mutating func finishBlock() throws(StoreError) {
        guard gather.rowCount > 0 else { return }
        var spare: ArrowGather? = gather.byteCount > Int32.max ? gather : nil
        var block: ArrowRecordBatch?
        do throws(ArrowError) { block = try gather.finish() } catch {
            guard spare != nil, error.code == .limitExceeded else { throw .gatherFailure(error) }
            // The values exceed 32-bit offsets. Any other block stays whole, because earlier releases write the same files.
            while let row = try gathering({ try spare?.finishFirstRow() }) { try add(row) }
        }
        if let block { try add(block) }
        gather.removeSources()
        for index in sources.indices { sources[index] = nil }
    }

    private mutating func add(_ block: ArrowRecordBatch) throws(StoreError) {
        guard rowsPerBatch == nil else {
            blocks = [block]
            return try finishBatch()
        }
        let byteCount = block.byteCount
        let rowCount = blocks.reduce(block.rowCount) { $0 + $1.rowCount }
        if blocksByteCount + byteCount > Self.batchByteCountMax || rowCount > Self.batchRowCountMax
        {
            try finishBatch()
        }
        blocks.append(block)
        blocksByteCount += byteCount
        let fitting = Self.batchByteCountMax / 4 / max(byteCount / block.rowCount, 1) / 64 * 64
        blockRowCount = min(max(fitting, Self.blockRowCountMin), Self.blockRowCountMax)
    }

    private mutating func finishBatch() throws(StoreError) {
        guard !blocks.isEmpty else { return }
        var batch = blocks[0]
        // A slice's bitmaps can have the bits of other rows, which would change the checksums.
        if blocks.count > 1 || hasSlice {
            batch = try gathering { try ArrowRecordBatch.concatenate(blocks) }
        }
        blocks.removeAll(keepingCapacity: true)
        (blocksByteCount, hasSlice) = (0, false)
        var file = try takeFile()
        do throws(StoreError) { try file.append(batch) } catch {
            file.abandon()
            throw error
        }
        self.file = file
        if file.rowCount >= Self.fileRowCountMax || file.plainByteCount >= Self.fileByteCountMax {
            try finishFile()
        }
    }

    private mutating func takeFile() throws(StoreError) -> TableFileWriter {
        if let file {
            self.file = nil
            return file
        }
        return try TableFileWriter(
            directory, name: "\(name)-\(files.count)", schema: schema, keyColumns: keyColumns,
            compresses: compresses)
    }

    private mutating func finishFile() throws(StoreError) {
        guard var file else { return }
        self.file = nil
        do throws(StoreError) { files.append(try file.finish()) } catch {
            file.abandon()
            throw error
        }
        // A paced compaction reads a mapped batch for a long time, and damage during that time would get a valid checksum.
        for chunk in inputs.keys.sorted() { try inputs[chunk]?.check(columns: nil) }
        inputs = inputs.filter { open[$0.key] != nil }
    }
}
