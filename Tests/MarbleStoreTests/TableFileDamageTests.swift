import MarbleArrow
import MarbleEnvironment
import Testing

@testable import MarbleStore

/// A table's file whose bytes change where they are mapped, as a disk would change them.
@Suite struct TableFileDamageTests {
    private struct Row: Codable {
        var id: Int64
        var name: String?
        var sizes: [Int32?]?
    }

    private let rows: ArrowRecordBatch
    private let name: String
    private let mapping: FileMapping

    init() throws {
        rows = try ArrowRowEncoder().encode(
            (0..<20).map { id in
                Row(
                    id: id, name: id % 3 == 0 ? nil : "row \(id)",
                    sizes: id % 4 == 0 ? nil : [Int32(id), nil])
            })
        let disk = VirtualFileSystem()
        var writer = try TableFileWriter(
            TableDirectory(fileSystem: disk, path: "/tables"), name: "t", schema: rows.schema,
            keyColumns: [0])
        try writer.append(rows)
        name = try writer.finish().name
        mapping = try disk.open("/tables/\(name)", .readOnly).map()
    }

    private var bits: Range<Int> { 0..<mapping.bytes.count * 8 }

    private func flip(_ bit: Int) {
        UnsafeMutableRawBufferPointer(mutating: mapping.bytes)[bit / 8] ^= 1 << UInt8(bit % 8)
    }

    private func open() throws -> TableFile {
        try TableFile(
            name: name, mapping: mapping, schema: rows.schema, keyColumns: [0],
            markDamaged: {})
    }

    /// As a client would get them.
    private func sent(_ batch: ArrowRecordBatch) throws -> [UInt8] {
        var writer = ArrowFileWriter(schema: rows.schema)
        try writer.write(batch)
        return writer.takeBytes().bytes
    }

    private func read(_ file: TableFile) throws -> [UInt8] {
        try sent(file.chunks[0].read(columns: nil))
    }

    @Test func `no flipped bit changes what is read, and a mended file is read again`() throws {
        let expected = try sent(rows)
        for bit in bits {
            flip(bit)
            let file = try? open()
            try? file?.chunks[0].check(columns: [0])
            let isRight = (file.flatMap { try? read($0) } ?? expected) == expected
            flip(bit)
            let isMended = file.map { (try? read($0)) == expected } ?? true
            #expect(isRight && isMended, "bit \(bit)")
        }
    }

    @Test func `a bit that flips after rows were read doesn't change them`() throws {
        let file = try open()
        let expected = try read(file)
        for bit in bits {
            flip(bit)
            let isRight = (try? read(file)) ?? expected == expected
            #expect(isRight, "bit \(bit)")
            flip(bit)
        }
    }

    @Test func `a flipped bit hides no key`() throws {
        let file = try open()
        let sought = SoughtKeys(ChunkKeys(of: rows, columns: [0]), rows: Array(0..<20))
        for bit in bits {
            flip(bit)
            let found = try? file.find(file.mayHave(sought), of: sought)
            #expect(found == nil || found?.map(\.row) == Array(0..<20), "bit \(bit)")
            flip(bit)
        }
    }

    @Test func `a file that passes its verification can be read`() throws {
        let expected = try sent(rows)
        let byteCount = UInt64(mapping.bytes.count)
        try TableFile.verify(mapping, name: name, byteCount: byteCount)
        for bit in bits {
            flip(bit)
            if (try? TableFile.verify(mapping, name: name, byteCount: byteCount)) != nil {
                let isRight = (try? read(open())) == expected
                #expect(isRight, "bit \(bit)")
            }
            flip(bit)
        }
    }

    @Test func `opening a file reads none of its batches`() throws {
        let metadata = try ArrowFileReader(ArrowBuffer(copying: mapping.bytes)).metadata
        let place = try #require(metadata[TableFileFormat.indexMetadataKey])
        let indexOffset = try #require(Int(place.prefix { $0 != " " }))
        for bit in 64..<indexOffset * 8 { flip(bit) }
        let file = try open()
        #expect(file.rowCount == 20)
        #expect(throws: StoreError.self) { try read(file) }
    }
}
