import MarbleArrow

/// A chunk's rows, of which some columns have been checked against their checksums. Only those columns may be read, and
/// after a lookup only the rows that it has named.
///
/// Reading decodes just the requested rows and columns, and retains nothing. Plain rows are returned as views.
enum CheckedRows: Sendable {
    case plain(ArrowRecordBatch)
    case encoded(EncodedRows)

    /// A batch of an encoded file, or a chunk whose added columns are produced on request.
    struct EncodedRows: Sendable {
        let schema: ArrowSchema
        let rowCount: Int
        /// Nil for columns that have not been checked.
        var columns: [EncodedColumn?]
        /// Nil for a chunk in memory.
        let file: FileBatch.File?
        let batch: Int

        subscript(position: Int) -> EncodedColumn {
            guard let column = columns[position] else {
                preconditionFailure(
                    "column \(position) of \(file?.name ?? "a chunk") is read without a check")
            }
            return column
        }

        /// Runs a decoding step, and reports its failure as damage to the file.
        @inline(__always)
        func decoding<Result>(_ body: () throws(ArrowError) -> Result) throws(StoreError) -> Result
        {
            do throws(ArrowError) { return try body() } catch {
                throw file?.damage(in: "batch \(batch)")
                    ?? StoreError(
                        .gather, "rows can't be mapped to the table's columns", cause: error)
            }
        }

        /// A batch of only some columns.
        fileprivate func batch(
            _ positions: [Int]?, rowCount: Int,
            _ array: (EncodedColumn) throws(ArrowError) -> ArrowArray
        ) throws(StoreError) -> ArrowRecordBatch {
            try decoding { () throws(ArrowError) in
                var arrays: [ArrowArray] = []
                for position in positions ?? Array(columns.indices) {
                    arrays.append(try array(self[position]))
                }
                guard !arrays.isEmpty else {
                    return try ArrowRecordBatch(placing: [:], among: 1, rowCount: rowCount)
                        .select([])
                }
                return try ArrowRecordBatch(
                    schema: positions.map { schema.select($0) } ?? schema, columns: arrays)
            }
        }
    }

    /// A batch with only the given columns, in their order; nil stands for all.
    func select(_ columns: [Int]?, rows: Range<Int>) throws(StoreError) -> ArrowRecordBatch {
        switch self {
        case .plain(let batch):
            return (columns.map { batch.select($0) } ?? batch)
                .slice(offset: rows.lowerBound, length: rows.count)
        case .encoded(let encoded):
            return try encoded.batch(columns, rowCount: rows.count) {
                (column) throws(ArrowError) in try column.array(rows)
            }
        }
    }

    /// A batch in which the given columns have their positions in the table. The others may be placeholders of the type `null`.
    func read(_ columns: [Int]?, rows: Range<Int>) throws(StoreError) -> ArrowRecordBatch {
        guard case .encoded(let encoded) = self, let columns else {
            return try select(nil, rows: rows)
        }
        return try encoded.decoding { () throws(ArrowError) in
            var arrays: [Int: ArrowArray] = [:]
            for position in columns where arrays[position] == nil {
                arrays[position] = try encoded[position].array(rows)
            }
            return try ArrowRecordBatch(
                placing: arrays, among: encoded.columns.count, rowCount: rows.count)
        }
    }

    /// A file's batch in which some columns, or all for nil, don't refer to the file.
    func detached(_ columns: [Int]?) throws(ArrowError) -> CheckedRows {
        switch self {
        case .plain(let batch):
            var arrays = batch.columns
            for position in columns ?? Array(arrays.indices) {
                arrays[position] = try arrays[position].detached()
            }
            return .plain(try ArrowRecordBatch(schema: batch.schema, columns: arrays))
        case .encoded(var encoded):
            for position in columns ?? Array(encoded.columns.indices) {
                encoded.columns[position] = try encoded[position].detached()
            }
            return .encoded(encoded)
        }
    }

    // MARK: Keys

    /// Appends the key bytes of a row.
    func appendKey(of row: Int, columns: [Int], to key: inout [UInt8]) throws(StoreError) {
        switch self {
        case .plain(let batch):
            for column in columns { batch.columns[column].appendKeyBytes(row, to: &key) }
        case .encoded(let encoded):
            try encoded.decoding { () throws(ArrowError) in
                for column in columns { try encoded[column].appendKeyBytes(row, to: &key) }
            }
        }
    }

    /// The values of a column if they can be searched in place, possibly as narrower integers.
    func searchable(_ position: Int) -> ArrowArray? {
        switch self {
        case .plain(let batch): batch.columns[position]
        case .encoded(let encoded):
            encoded[position].dictionary == nil ? encoded[position].mapped : nil
        }
    }

    /// The first row whose key is not less than some bytes, among rows in key order, and whether the two are equal.
    func firstRow(from key: UnsafeRawBufferPointer, columns: [Int], in rows: Range<Int>)
        throws(StoreError) -> (row: Int, isEqual: Bool)
    {
        var (low, high): (Int, Int) = (rows.lowerBound, rows.upperBound)
        var found: [UInt8] = []
        found.reserveCapacity(key.count + 16)
        // The first column decides most comparisons. No value's bytes begin with another's.
        var first: ArrowArray? = columns.first.flatMap(searchable)
        if case .encoded(let encoded) = self, let array = first,
            array.type != encoded[columns[0]].type || array.nullCount > 0
        {
            first = nil
        }
        while low < high {
            let middle: Int = (low + high) / 2
            found.removeAll(keepingCapacity: true)
            first?.appendKeyBytes(middle, to: &found)
            if key.starts(with: found) {
                found.removeAll(keepingCapacity: true)
                try appendKey(of: middle, columns: columns, to: &found)
            }
            let order: Int = found.withUnsafeBytes { ChunkKeys.compare($0, key) }
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    /// The row with a key, among rows in key order.
    func findKey(_ key: UnsafeRawBufferPointer, columns: [Int], in rows: Range<Int>)
        throws(StoreError) -> Int?
    {
        if columns.count == 1 {
            switch self {
            case .plain(let batch): return batch.columns[columns[0]].findKey(key, in: rows)
            case .encoded(let encoded):
                if let array = searchable(columns[0]), array.type == encoded[columns[0]].type {
                    return array.findKey(key, in: rows)
                }
            }
        }
        let (row, isEqual) = try firstRow(from: key, columns: columns, in: rows)
        return isEqual ? row : nil
    }
}

/// Sources from which scattered rows of several chunks can be gathered. Together they take at most twice the memory of those rows,
/// however many encoded batches the rows are in.
struct ScatteredRows {
    private(set) var sources: [ArrowRecordBatch] = []
    /// The given steps, in terms of the sources.
    private(set) var steps: [ScanStep]

    /// Verifies and decodes the rows that a lookup has found.
    ///
    /// - Parameter chunk: Returns the chunk at a place. It is called once per chunk.
    init(found steps: [ScanStep], columns: [Int]?, in chunk: (Int) -> ChunkRows) throws(StoreError)
    {
        try self.init(steps, columns: columns) { (place, positions) throws(StoreError) in
            try chunk(place).checked(columns: columns, rows: positions.lazy.map { steps[$0].rows })
        }
    }

    /// - Parameters:
    ///   - columns: The columns of the sources; nil for all.
    ///   - checked: Returns a chunk's rows with those columns checked, given the positions of its steps. It is called once per chunk.
    init(
        _ steps: [ScanStep], columns: [Int]?,
        _ checked: (_ chunk: Int, _ positions: [Int]) throws(StoreError) -> CheckedRows
    ) throws(StoreError) {
        self.steps = steps
        // The steps of a merge change their chunk all the time, so a dictionary would be hashed for each.
        let lowest: Int = steps.lazy.map { $0.chunk }.min() ?? 0
        let highest: Int = steps.lazy.map { $0.chunk }.max() ?? 0
        var numbers: [Int32] = Array(repeating: -1, count: highest - lowest + 1)
        var groups: [[Int]] = []
        for (position, step) in steps.enumerated() {
            if numbers[step.chunk - lowest] < 0 {
                numbers[step.chunk - lowest] = Int32(groups.count)
                groups.append([])
            }
            groups[Int(numbers[step.chunk - lowest])].append(position)
        }
        for group in groups { try add(group, of: checked(steps[group[0]].chunk, group), columns) }
    }

    /// The rows as one batch.
    func gathered(schema: ArrowSchema) throws(StoreError) -> ArrowRecordBatch {
        var gather: ArrowGather = ArrowGather(schema: schema)
        return try gathering {
            for source in sources { _ = try gather.addSource(source) }
            for step in steps { gather.append(source: step.chunk, rows: step.rows) }
            return try gather.finish()
        }
    }

    /// - Parameter group: The positions of the steps of one chunk.
    private mutating func add(_ group: [Int], of rows: CheckedRows, _ columns: [Int]?)
        throws(StoreError)
    {
        var (first, end, rowCount): (Int, Int, Int) = (.max, 0, 0)
        for position in group {
            first = min(first, steps[position].rows.lowerBound)
            end = max(end, steps[position].rows.upperBound)
            rowCount += Int(steps[position].count)
            steps[position].source = Int32(sources.count)
        }
        guard case .encoded(let encoded) = rows, rowCount < (end - first) / 2 else {
            for position in group { steps[position].start -= Int32(first) }
            return sources.append(try rows.select(columns, rows: first..<end))
        }
        var taken: [Int] = []
        taken.reserveCapacity(rowCount)
        for position in group {
            let start = Int32(taken.count)
            taken.append(contentsOf: steps[position].rows)
            steps[position].start = start
        }
        sources.append(
            try encoded.batch(columns, rowCount: rowCount) { (column) throws(ArrowError) in
                try column.array(taking: taken, within: first..<end)
            })
    }
}

extension ArrowRecordBatch {
    /// A batch with arrays at some positions, and placeholders of the type `null` at the others.
    init(placing arrays: [Int: ArrowArray], among columnCount: Int, rowCount: Int)
        throws(ArrowError)
    {
        let nulls = try ArrowArray(type: .null, length: rowCount, validity: nil, buffers: [])
        let columns: [ArrowArray] = (0..<columnCount).map { arrays[$0] ?? nulls }
        try self.init(
            schema: ArrowSchema(columns.map { ArrowField("", $0.type) }), columns: columns)
    }
}

extension ArrowGather {
    /// Removes the first of some rows that a write has found by their keys, and adds their values to the sources. Decoding only about
    /// `byteCountMax` bytes at a time lets the caller's limits bound the memory.
    ///
    /// - Parameters:
    ///   - columns: The table's positions of this gatherer's columns.
    ///   - lookups: Is told which values were read from files.
    /// - Returns: The removed rows, in terms of the sources.
    mutating func addSources(
        for found: inout ArraySlice<ScanStep>, columns: [Int], byteCountMax: Int,
        noting lookups: KeyLookups?, _ chunk: (Int) -> ChunkRows
    ) throws -> ArraySlice<ScanStep> {
        var (next, byteCount): ([ScanStep], Int) = ([], 0)
        while byteCount < byteCountMax, let step = found.popFirst() {
            let rows: ChunkRows = chunk(step.chunk)
            byteCount += rows.rowByteCount
            next.append(step)
        }
        var read: [ChunkRows] = []
        let scattered = try ScatteredRows(found: next, columns: columns) { place in
            let rows: ChunkRows = chunk(place)
            if rows.stored != nil { read.append(rows) }
            return rows
        }
        // A lookup that has failed has copied nothing, so its damage must not fail the whole database.
        for rows in read { lookups?.note(values: columns, of: rows) }
        let numbers: [Int] = try scattered.sources.map { try addSource($0) }
        return scattered.steps.map { ScanStep(chunk: numbers[$0.chunk], rows: $0.rows) }[...]
    }
}
