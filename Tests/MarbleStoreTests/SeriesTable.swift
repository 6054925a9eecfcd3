import MarbleArrow
import MarbleEnvironment

@testable import MarbleStore

/// A table like an ordered stage, beside its model. Random changes leave files, chunks in memory, and dead rows in both.
struct SeriesTable {
    struct Key: Hashable {
        var partition: [UInt8]
        var order: [UInt8]
        var number: Int64
    }

    static let schema: ArrowSchema = ArrowSchema([
        ArrowField("partition", .binary, nullable: false),
        ArrowField("order", .binary, nullable: false),
        ArrowField("number", .int64, nullable: false), ArrowField("id", .int64),
        ArrowField("tag", .int64),
    ])
    static let idColumn: Int = 3

    let configuration: StoreConfiguration = StoreFixtures.filedConfiguration(VirtualFileSystem())
    let table: KeyedTable
    /// Each version of a row has its own ID.
    private(set) var ids: [Key: Int64] = [:]
    private var written: [Key] = []
    private var version: UInt64 = 0
    private var random: SeededGenerator

    init(seed: UInt64) {
        table = KeyedTable(
            schema: Self.schema, keyColumns: [0, 1, 2], configuration: configuration)
        random = SeededGenerator(seed: seed)
    }

    /// It grows with the writes, so that statistics exclude chunks, and can be negative.
    static func tag(of id: Int64) -> Int64? { id % 7 == 0 ? nil : id / 10 - 20 }

    static func ids(in batch: ArrowRecordBatch) -> [Int64] {
        (0..<batch.rowCount).map { batch.columns[0].int64(at: $0) }
    }

    mutating func number(below end: Int) -> Int { Int.random(in: 0..<end, using: &random) }

    /// Such values are prefixes of each other, and have the bytes that keys escape or end with.
    mutating func bytes(countMax: Int) -> [UInt8] {
        let alphabet: [UInt8] = [0, 1, 2, 255]
        let count = max(number(below: countMax + 1), number(below: countMax + 1))
        return (0..<count).map { _ in alphabet[number(below: alphabet.count)] }
    }

    mutating func key() -> Key {
        Key(
            partition: bytes(countMax: 1), order: bytes(countMax: 3),
            number: Int64(number(below: 3)))
    }

    mutating func change() throws {
        version += 1
        switch number(below: 10) {
        case 0: table.seal()
        case 1: try delete(written.suffix(number(below: 60)))
        case 2:
            let gap = key()
            try delete(
                written.filter {
                    $0.partition == gap.partition && $0.order.first == gap.order.first
                }
            )
        default:
            let keys = (0...number(below: 70)).map { _ in key() }
            table.upsert(batch(keys), version: version)
            for (offset, key) in keys.enumerated() { ids[key] = Int64(written.count + offset) }
            written += keys
        }
        for job in table.takeJobs() { try job.run() }
        if number(below: 2) == 0 { table.placeFiles() }
    }

    private mutating func delete(_ keys: [Key]) throws {
        let live = keys.filter { ids.removeValue(forKey: $0) != nil }
        guard !live.isEmpty else { return }
        _ = try table.delete(batch(live), keyColumns: [0, 1, 2], version: version)
    }

    private func batch(_ keys: [Key]) -> ArrowRecordBatch {
        var builder = ArrowRecordBatchBuilder(schema: Self.schema)
        for (id, key) in zip(Int64(written.count)..., keys) {
            builder.columns[0].append(key.partition)
            builder.columns[1].append(key.order)
            builder.columns[2].append(key.number)
            builder.columns[3].append(id)
            builder.columns[4].append(Self.tag(of: id).map(ArrowValue.int) ?? .null)
        }
        return builder.finish()
    }
}
