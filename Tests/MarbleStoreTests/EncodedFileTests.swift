import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Testing

@testable import MarbleStore

/// The same rows in a plain file and in an encoded one.
private struct Copies {
    let plain: Written
    let encoded: Written

    struct Written {
        let disk = VirtualFileSystem()
        let directory: TableDirectory
        let file: TableFile

        init(_ batches: [ArrowRecordBatch], keyColumns: [Int], compresses: Bool) throws {
            directory = TableDirectory(fileSystem: disk, path: "/tables")
            var writer = try TableFileWriter(
                directory, name: "t", schema: batches[0].schema, keyColumns: keyColumns,
                compresses: compresses)
            for batch in batches { try writer.append(batch) }
            file = try writer.finish()
        }

        /// Every `step`th row is live.
        func capture(step: Int = 1) -> TableCapture {
            let chunks: [RowChunk] = file.chunks.map { rows in
                var chunk = RowChunk(rows, level: .sealed)
                if step > 1 { chunk.keep(Array(stride(from: 0, to: rows.rowCount, by: step))) }
                return chunk
            }
            return TableCapture(chunks: chunks, rowCount: chunks.reduce(0) { $0 + $1.liveCount })
        }

        func flip(_ byte: Int) {
            file.bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(mutating: $0)[byte] ^= 4 }
        }
    }

    init(_ batches: [ArrowRecordBatch], keyColumns: [Int] = []) throws {
        plain = try Written(batches, keyColumns: keyColumns, compresses: false)
        encoded = try Written(batches, keyColumns: keyColumns, compresses: true)
        try #require(plain.file.content.encoding == nil && encoded.file.content.encoding != nil)
    }
}

/// Compares values by their bytes, which also works for NaNs.
private func fingerprint(_ batch: ArrowRecordBatch) throws -> [UInt32] {
    try batch.columns.map { try $0.take(rows: 0..<$0.length).checksum }
}

@Suite struct EncodedFileTests {
    private struct Trade: Codable, Equatable {
        var venue: String
        var id: Int64
        var side: String?
        var note: String
        var price: Double?
    }

    private static func trades(_ ids: Range<Int>) -> [Trade] {
        ids.map { id in
            Trade(
                venue: id < 1500 ? "first venue" : "second venue", id: Int64(id) * 3 - 2000,
                side: [nil, "buy", "sell"][id % 3], note: "the note of the trade number \(id)",
                price: id % 7 == 0 ? nil : Double(id % 11) / 4)
        }
    }

    private static func tradeCopies(keyColumns: [Int], rowCount: Int = 1000) throws -> Copies {
        try Copies(
            (0..<3).map {
                try ArrowRowEncoder().encode(trades($0 * rowCount..<($0 + 1) * rowCount))
            },
            keyColumns: keyColumns)
    }

    @Test(arguments: RandomColumns.types.indices)
    func `every type is read back exactly, from a file with the plain file's name`(number: Int)
        throws
    {
        let type: ArrowType = RandomColumns.types[number]
        var random = RandomColumns(random: SeededGenerator(seed: UInt64(number)))
        let shapes: [RandomColumns.Shape] = RandomColumns.Shape.allCases
        // The first column makes encoding pay, whatever the others contain.
        let ballast: ArrowType = .fixedSizeList(of: .decimal256(precision: 76, scale: 0), size: 8)
        let schema = ArrowSchema(
            [ArrowField("ballast", ballast)] + shapes.map { ArrowField("\($0)", type) })
        let batches: [ArrowRecordBatch] = try [900, 1100, 1, 200, 67, 130].enumerated().map {
            (batch, count) in
            let zeros = try ArrowArray(
                type: ballast.children[0].type, length: count * 8, validity: nil,
                values: ArrowBuffer([UInt8](repeating: 0, count: count * 256)))
            let first = try ArrowArray(
                type: ballast, length: count, validity: nil, buffers: [], children: [zeros])
            return try ArrowRecordBatch(
                schema: schema,
                columns: [first]
                    + shapes.map {
                        try random.array(
                            type, $0, count: count, batch: batch,
                            nullShare: [0, 0, 10, 100][random.below(4)])
                    })
        }
        let copies = try Copies(batches)
        let (plain, encoded) = (copies.plain.file, copies.encoded.file)
        #expect(encoded.name == plain.name)
        #expect(encoded.chunks.map(\.byteCount) == plain.chunks.map(\.byteCount))
        try copies.encoded.directory.verify(encoded.name)
        // A reader that knows only the Arrow format.
        let standard: [ArrowRecordBatch] = try ArrowFileReader(encoded.bytes).batches()
        for (position, batch) in batches.enumerated() {
            let rows: CheckedRows = try encoded.chunks[position].checked(columns: nil)
            #expect(
                try rows.select(nil, rows: 0..<batch.rowCount).columns.map(\.checksum)
                    == plain.chunks[position].read(columns: nil).columns.map(\.checksum))
            for rowCountMax in [1, 9, batch.rowCount] {
                let first: Int = random.below(batch.rowCount)
                let count: Int = 1 + random.below(min(rowCountMax, batch.rowCount - first))
                #expect(
                    try fingerprint(rows.select(nil, rows: first..<first + count))
                        == fingerprint(batch.slice(offset: first, length: count)))
                for (stored, written) in zip(standard[position].columns, batch.columns).dropFirst()
                {
                    #expect(
                        ArrowValueText.text(stored.value(at: first), type)
                            == ArrowValueText.text(written.value(at: first), type))
                }
            }
            for taken in [
                [batch.rowCount - 1, 0], (0..<40).map { _ in random.below(batch.rowCount) },
            ] {
                let scattered = try ScatteredRows(
                    taken.map { ScanStep(chunk: 0, rows: $0..<$0 + 1) }, columns: nil
                ) { _, _ in rows }
                #expect(
                    try fingerprint(
                        scattered.sources[0].take(rows: scattered.steps.map { Int($0.start) }))
                        == fingerprint(batch.take(rows: taken)))
            }
        }
        for file in [plain, encoded] {
            var copied: CopiedRows = CopiedRows(columns: nil, among: schema.fields.count)
            var expected: [ArrowRecordBatch] = []
            for (chunk, batch) in zip(file.chunks, batches) {
                let rows: [Int] = Set((0..<12).map { _ in random.below(batch.rowCount) }).sorted()
                try copied.append(rows, of: chunk)
                expected.append(try batch.take(rows: rows))
            }
            #expect(try fingerprint(copied.finish()) == fingerprint(.concatenate(expected)))
        }
    }

    @Test func `each column gets the encoding that suits it`() throws {
        let file: TableFile = try Self.tradeCopies(keyColumns: [1]).encoded.file
        #expect(
            file.content.footer.schema.fields.map(\.type) == [
                .dictionary(of: .utf8, index: .int8), .int16, .dictionary(of: .utf8, index: .int8),
                .utf8, .dictionary(of: .float64, index: .int8),
            ])
        let (columns, _) = try file.content.columns([1, 3], ofBatch: 0)
        #expect(columns[0].mapped != nil && columns[1].mapped == nil)
    }

    @Test func `incompressible rows and unsupported types are written plain`() throws {
        var random = RandomColumns(random: SeededGenerator(seed: 1))
        let noise = try random.array(.int64, .random, count: 4000, batch: 0, nullShare: 0)
        let constant = try random.array(.int64, .constant, count: 4000, batch: 0, nullShare: 0)
        let lists = ArrowColumnBuilder(.listView(of: .int8))
        for _ in 0..<4000 { lists.appendNull() }
        for columns in [[noise], [constant, lists.finish()]] {
            let batch = try ArrowRecordBatch(
                schema: ArrowSchema(columns.map { ArrowField("\($0.type)", $0.type) }),
                columns: columns)
            let files: [TableFile] = try [true, false].map {
                try Copies.Written([batch], keyColumns: [], compresses: $0).file
            }
            #expect(files[0].bytes == files[1].bytes)
        }
    }

    @Test(arguments: [[1], [3], [0, 1]])
    func `keys are found in their encoded form`(keyColumns: [Int]) throws {
        // The notes are in key order only while their numbers have equally many digits.
        let written: [Trade] = Self.trades(1000..<4000).filter { $0.id % 5 != 0 }
        let file: TableFile = try Copies(
            [written[..<1200], written[1200...]].map { try ArrowRowEncoder().encode(Array($0)) },
            keyColumns: keyColumns
        ).encoded.file
        let all: [Trade] = Self.trades(1000..<4100)
        let sought = SoughtKeys(
            ChunkKeys(of: try ArrowRowEncoder().encode(all), columns: keyColumns),
            rows: Array(0..<UInt32(all.count)))
        let found: [FoundKey] = try file.find(Array(all.indices), of: sought)
        #expect(found.map { all[$0.position] } == written)
        #expect(found.map { $0.chunk * 1200 + $0.row } == Array(written.indices))
    }

    @Test(arguments: [
        nil, "side = 'buy'", "side is null or side > 'c'", "side <> 'sell' and price > 1",
        "venue like 's%' and note like '%7' and side is not null", "side = venue or id < 0",
        "side = 'none'",
    ])
    func `scans return what they return from a plain file`(condition: String?) throws {
        let copies = try Self.tradeCopies(keyColumns: [1])
        let schema: ArrowSchema = copies.plain.file.content.schema
        let cases: [(Int, StoreScanOrder, [Int]?, Int, Int?)] = [
            (1, .stored, nil, 0, nil), (1, .keyDescending, [3, 1], 5, 1500),
            (2, .keyAscending, [4], 0, 700), (9, .stored, [3, 2], 120, nil),
            (3, .stored, [], 0, nil),
            (700, .keyDescending, nil, 0, nil),
        ]
        for (step, order, columns, offset, rowCountMax) in cases {
            let results: [[[ArrowValue]]] = try [copies.plain, copies.encoded].map { copy in
                var scan = try StoreScan(
                    copy.capture(step: step), schema: schema, columns: columns, order: order,
                    offset: offset, rowCountMax: rowCountMax,
                    limit: ScanBatchLimit(rowCount: 250, byteCount: 1 << 20), keyColumns: [1],
                    condition: condition.map { try RowCondition($0, schema: schema) })
                var rows: [[ArrowValue]] = []
                while let batch = try scan.next() {
                    #expect((1...250).contains(batch.rowCount))
                    rows += (0..<batch.rowCount).map { row in
                        batch.columns.map { $0.value(at: row) }
                    }
                }
                return rows
            }
            #expect(results[0] == results[1], "every \(step)th row, \(order)")
        }
    }

    @Test(arguments: [1, 2, 7])
    func `a merge writes the same file from plain and from encoded inputs`(step: Int) throws {
        let copies = try Self.tradeCopies(keyColumns: [1])
        let names: [[String]] = try [copies.plain, copies.encoded].map { copy in
            var writer = RunWriter(
                directory: copy.directory, schema: copy.file.content.schema, keyColumns: [1],
                name: "merged", compresses: copy.file.content.encoding == nil)
            return try writer.write(copy.capture(step: step).chunks.compactMap { $0 }).map(\.name)
        }
        #expect(names[0].count == 1 && names[0] == names[1])
    }

    @Test func `an open file stays unreadable if a write has read its damage`() throws {
        let copies = try Self.tradeCopies(keyColumns: [1])
        let (damaged, name) = (copies.plain, copies.plain.file.name)
        let bytes: [UInt8] = try damaged.directory.read(name, at: 0, byteCountMax: .max)
        for byte in 0..<damaged.file.content.indexOffset + 64 { damaged.flip(byte) }
        damaged.directory.lookups.note(damaged.file, batches: [0])

        try bytes.withUnsafeBytes { try damaged.directory.receive($0, of: name, at: 0) }
        try damaged.directory.finishReceiving(name, byteCount: UInt64(bytes.count))

        #expect(damaged.directory.lookups.failure != nil)
        #expect(throws: StoreError.self) { try damaged.file.chunks[0].read(columns: nil) }
    }

    @Test(arguments: [true, false])
    func `an open file is repaired with a copy that has other bytes`(isEncoded: Bool) throws {
        let copies = try Self.tradeCopies(keyColumns: [1])
        let (damaged, intact) =
            isEncoded ? (copies.encoded, copies.plain) : (copies.plain, copies.encoded)
        let (name, byteCount) = (damaged.file.name, UInt64(damaged.file.byteCount))
        for byte in 0..<damaged.file.content.indexOffset + 64 { damaged.flip(byte) }
        #expect(throws: StoreError.self) { try damaged.file.chunks[0].read(columns: nil) }
        #expect(damaged.directory.damagedFileCount == 1)

        let bytes: [UInt8] = try intact.directory.read(name, at: 0, byteCountMax: .max)
        try bytes.withUnsafeBytes { try damaged.directory.receive($0, of: name, at: 0) }
        try damaged.directory.finishReceiving(name, byteCount: byteCount)

        #expect(try damaged.directory.has(name, byteCount: byteCount))
        #expect(damaged.file.byteCount == bytes.count)
        let batch: ArrowRecordBatch = try damaged.file.chunks[2].read(columns: nil)
        #expect(try batch == ArrowRowEncoder().encode(Self.trades(2000..<3000)))
        let sought = SoughtKeys(ChunkKeys(of: batch, columns: [1]), rows: [17])
        #expect(try damaged.file.find(damaged.file.mayHave(sought), of: sought).map(\.row) == [17])
    }

    @Test func `no damaged byte changes what is read, and verification finds it`() throws {
        let batch: ArrowRecordBatch = try ArrowRowEncoder().encode(Self.trades(0..<150))
        let copy: Copies.Written = try Copies([batch], keyColumns: [1]).encoded
        let file: TableFile = copy.file
        let mapping: FileMapping = file.bytes.withUnsafeBytes { FileMapping($0) { _ in } }
        let expected: [UInt32] = try fingerprint(batch)
        let unchecked: [EncodedColumn] = try file.content.columns([0, 1, 2, 3, 4], ofBatch: 0)
            .columns
        // Only the end-of-stream marker and the footer have no checksum.
        let messages: Range<Int> = 0..<file.content.indexOffset - 8
        for byte in 0..<file.byteCount {
            copy.flip(byte)
            let read = try? file.chunks[0].read(columns: nil)
            #expect(try read.map(fingerprint) ?? expected == expected, "byte \(byte)")
            // Decoding is memory-safe even without a check.
            for column in unchecked { _ = try? column.array(70..<71) }
            let isAccepted: Bool =
                (try? TableFile.verify(mapping, name: file.name, byteCount: 0)) != nil
            #expect(!(isAccepted && messages.contains(byte)), "byte \(byte)")
            copy.flip(byte)
        }
        #expect(try fingerprint(file.chunks[0].read(columns: nil)) == expected)
    }

    @Test func `a buffer can't claim more bytes than LZ4 could produce`() {
        #expect(throws: ArrowError.self) {
            try StoredBuffer(
                stored: ArrowBuffer([UInt8](repeating: 0, count: 1000)), byteCount: 1 << 20)
        }
    }
}
