import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

/// Whichever bit of a file flips between two lookups, the second returns the same rows or fails.
@Suite struct LookupDamageTests {
    private struct Row: Codable {
        var id: Int64
        var name: String
        var group: String
        var note: String?
        var sizes: [Int32?]?
        var isOdd: Bool
    }

    private static func row(_ number: Int) -> Row {
        let mixed = UInt64(number) &* 0x9E37_79B9_7F4A_7C15
        return Row(
            id: Int64(number) * 1_000_000_007, name: "shared prefix \(100_000 + number)",
            group: "the group with the number \(1000 + number / 8)",
            note: number % 5 == 0 ? nil : "a note that compresses well, about \(mixed)",
            sizes: number % 7 == 0 ? nil : [Int32(truncatingIfNeeded: mixed), nil],
            isOdd: number % 2 == 1)
    }

    private func stored(_ rows: ArrowRecordBatch, key: [Int], compresses: Bool) throws
        -> (file: TableFile, capture: TableCapture)
    {
        var writer = try TableFileWriter(
            TableDirectory(fileSystem: VirtualFileSystem(), path: "/tables"), name: "t",
            schema: rows.schema, keyColumns: key, compresses: compresses)
        try writer.append(rows)
        let file = try writer.finish()
        let part = RunPart(runID: 1, files: [file], places: [0])
        let capture = TableCapture(
            chunks: [RowChunk(file.chunks[0], level: .sealed)],
            runs: [TableRun(id: 1, rowCount: rows.rowCount, sealCount: 1, parts: [part])],
            rowCount: rows.rowCount)
        return (file, capture)
    }

    private func flip(_ bytes: Range<Int>, of file: TableFile, mask: UInt8) {
        file.bytes.withUnsafeBytes {
            for byte in bytes { UnsafeMutableRawBufferPointer(mutating: $0)[byte] ^= mask }
        }
    }

    @Test(arguments: [[0], [1], [0, 1], [2, 0]], [false, true])
    func `a lookup returns no damaged row, and misses none`(key: [Int], compresses: Bool) throws {
        let rows = try ArrowRowEncoder().encode((0..<6000).map(Self.row))
        let (file, capture) = try stored(rows, key: key, compresses: compresses)
        let expected = try rows.take(rows: [1023, 2500, 4381])
        func lookUp() throws -> ArrowRecordBatch {
            try capture.rows(withKeys: expected.select(key), schema: rows.schema).rows
        }
        var generator = SeededGenerator(seed: 1)
        var failureCount = 0
        for start in stride(from: 0, to: file.byteCount, by: 256) {
            #expect(try lookUp() == expected)
            let bytes = start..<min(start + 256, file.byteCount)
            let mask = UInt8(1) << (generator.next() % 8)
            flip(bytes, of: file, mask: mask)
            let found = try? lookUp()
            #expect(found == nil || found == expected, "bytes \(bytes)")
            if found == nil { failureCount += 1 }
            flip(bytes, of: file, mask: mask)
        }
        // The lookup has verified only a part of the file.
        #expect(failureCount > 0 && failureCount < file.byteCount / 256 * 3 / 4)
    }

    @Test(arguments: [3, 4, 5, 16, 200], [false, true])
    func `rows that are verified together are intact`(count: Int, compresses: Bool) throws {
        struct Numbers: Codable {
            var wide: Int64
            var optional: Int32?
            var isOdd: Bool
            var group: String
            var text: String?
        }
        var generator = SeededGenerator(seed: UInt64(count))
        let rows = try ArrowRowEncoder().encode(
            (0..<20_001).map { _ in
                let number = generator.next()
                return Numbers(
                    wide: Int64(truncatingIfNeeded: number),
                    optional: number % 5 == 0 ? nil : Int32(truncatingIfNeeded: number >> 8),
                    isOdd: number % 2 == 1, group: "the group with the number \(number % 900)",
                    text: number % 7 == 0 ? nil : String(number, radix: 36))
            })
        let (file, _) = try stored(rows, key: [], compresses: compresses)
        // The first range spans two blocks, and the last row is in a short one.
        let ranges =
            [127..<129, 20_000..<20_001]
            + (2..<count).map { _ in Int(generator.next() % 20_000) }.map { $0..<$0 + 1 }
        let expected = try rows.take(rows: ranges.flatMap { $0 })
        func lookUp() throws -> ArrowRecordBatch {
            try ScatteredRows(found: ranges.map { ScanStep(chunk: 0, rows: $0) }, columns: nil) {
                _ in file.chunks[0]
            }.gathered(schema: rows.schema)
        }
        var failureCount = 0
        for start in stride(from: 0, to: file.byteCount, by: 1000) {
            #expect(try lookUp() == expected)
            let bytes = start..<min(start + 1000, file.byteCount)
            flip(bytes, of: file, mask: 1)
            let found = try? lookUp()
            #expect(found == nil || found == expected, "bytes \(bytes)")
            if found == nil { failureCount += 1 }
            flip(bytes, of: file, mask: 1)
        }
        #expect(failureCount > 0)
        // A few rows don't require the whole file.
        if count <= 16 { #expect(failureCount < file.byteCount / 1000 / 2) }
    }

    @Test(arguments: [1, 8, 24, 64])
    func `exactly the blocks of some rows are verified`(bitWidth: Int) {
        let bytes = ArrowBuffer([UInt8](repeating: 7, count: 64 * 100 + 10))
        var sum: UInt32 = 0
        let checksums = BlockChecksums(bytes, blockByteCount: 64, continuing: &sum)
        var generator = SeededGenerator(seed: UInt64(bitWidth))
        let rowCount = bytes.count * 8 / bitWidth
        let starts = (0..<12).map { _ in Int.random(in: 0..<rowCount - 9, using: &generator) }
        let rows = starts.map { $0..<$0 + 9 } + [rowCount - 1..<rowCount]
        let blocks = Set(
            rows.flatMap { ($0.lowerBound * bitWidth..<$0.upperBound * bitWidth).map { $0 / 512 } })
        bytes.withUnsafeBytes { stored in
            let stored = UnsafeMutableRawBufferPointer(mutating: stored)
            for block in 0...100 {
                stored[block * 64] ^= 1
                #expect(
                    checksums.isIntact(rows: rows, bitWidth: bitWidth) != blocks.contains(block))
                stored[block * 64] ^= 1
            }
        }
    }

    @Test(arguments: [false, true])
    func `rows for a memtable do not change with their file`(compresses: Bool) throws {
        let rows = try ArrowRowEncoder().encode((0..<6000).map(Self.row))
        let (file, capture) = try stored(rows, key: [], compresses: compresses)
        var scan = try capture.scanInOrder(schema: rows.schema, isKeyed: false)
        let batch = try scan.next()
        flip(0..<file.byteCount, of: file, mask: 1)
        #expect(batch == rows)
    }
}
