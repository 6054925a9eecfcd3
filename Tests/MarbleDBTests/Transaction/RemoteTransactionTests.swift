import MarbleArrow
import NIOCore
import Testing

@testable import MarbleDB

/// Transactions on a snapshot whose odd keys are in remote shards.
@Suite struct RemoteTransactionTests {
    private typealias Row = DatabaseFixtures.Row

    /// Serves the rows of another database.
    private struct OtherNode: RemoteShards {
        let database: Database
        let state: DatabaseState
        let hasFailed: Bool

        func hasShards(of table: String) -> Bool { true }

        func fetchRowCounts(of tables: [String]?) async {}

        func rowCount(of table: String) -> Int? { try? state.outline(of: table).rowCount }

        func scan(
            _ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void
        ) async throws -> Int {
            if hasFailed { throw DatabaseError(.failedPrecondition, "", reason: .shardUnavailable) }
            try await SnapshotRows(state, of: database).scan(request, body)
            return 0
        }

        func query(_ statement: ByteBuffer, on request: ScanRequest) -> [HolderResult]? { nil }

        func rows(withKeys keys: ArrowRecordBatch, of table: String) throws -> ArrowRecordBatch {
            try database.reader.rows(withKeys: keys, of: table, in: state).rows
        }
    }

    private let local = LoggedDatabase()
    private let remote = LoggedDatabase()

    private func begin(_ rows: [Row], primaryKey: [String] = ["id"], hasFailed: Bool = false) throws
        -> DatabaseTransaction
    {
        for (log, parity) in [(local, Int64(0)), (remote, 1)] {
            try log.create(primaryKey: primaryKey)
            try log.write(rows.filter { $0.id % 2 == parity })
        }
        var snapshot = try local.database.reader.state(of: nil)
        snapshot.remote = OtherNode(
            database: remote.database, state: try remote.database.reader.state(of: nil),
            hasFailed: hasFailed)
        return DatabaseTransaction(local.database, snapshot: snapshot)
    }

    private func write(
        _ rows: [Row], _ operation: RowOperation, in transaction: inout DatabaseTransaction
    ) async throws -> Int {
        let batch = DatabaseFixtures.batch(rows)
        let prepared = try await transaction.prepare(
            TableWrite(
                table: "t", operation: operation,
                rows: operation == .delete ? batch.select([1]) : batch))
        return try transaction.apply(prepared)
    }

    private func ids(_ batch: ArrowRecordBatch, column: Int = 0) -> [Int64] {
        (0..<batch.rowCount).compactMap { row in
            if case .int(let id) = batch.columns[column].value(at: row) { id } else { nil }
        }
    }

    @Test(arguments: 1...10 as ClosedRange<UInt64>)
    func `random changes have the same effect wherever the rows are`(seed: UInt64) async throws {
        var random = SeededGenerator(seed: seed)
        let initial = (0..<40).map { Row(id: $0, price: Double($0)) }
        var model = Dictionary(uniqueKeysWithValues: initial.map { ($0.id, $0) })
        var committed = model
        var transaction = try begin(initial)
        for step in 0..<40 {
            let rows = (0..<Int.random(in: 1...4, using: &random)).map { _ in
                Row(id: .random(in: 0..<60, using: &random), price: Double(100 + step))
            }
            let keys = Set(rows.map(\.id))
            switch Int.random(in: 0..<3, using: &random) {
            case 0:
                let count = try await write(rows, .delete, in: &transaction)
                #expect(count == keys.count { model[$0] != nil })
                for key in keys { model[key] = nil }
            case 1:
                let isNew = keys.count == rows.count && keys.allSatisfy { model[$0] == nil }
                let count = try? await write(rows, .insert, in: &transaction)
                #expect((count != nil) == isNew)
                if isNew { for row in rows { model[row.id] = row } }
            default:
                _ = try await write(rows, .upsert, in: &transaction)
                for row in rows { model[row.id] = row }
            }
            let seen = SnapshotRows(transaction.state, of: local.database)
            #expect(try await seen.rowCount(of: "t") == model.count)

            // Without the key column, which hiding rows needs.
            var request = ScanRequest(table: "t")
            request.columns = ["price"]
            var prices: [Double] = []
            try await seen.scan(request) { batch in
                #expect(batch.columns.count == 1)
                for row in 0..<batch.rowCount {
                    if case .double(let price) = batch.columns[0].value(at: row) {
                        prices.append(price)
                    }
                }
            }
            #expect(prices.sorted() == model.values.compactMap(\.price).sorted())

            let sought = (0..<8).map { _ in Row(id: .random(in: 0..<60, using: &random)) }
            let (found, positions) = try await seen.rows(
                withKeys: DatabaseFixtures.batch(sought).select([1]), of: "t")
            #expect(DatabaseFixtures.rows(found) == sought.compactMap { model[$0.id] })
            #expect(positions == sought.indices.filter { model[sought[$0].id] != nil })
        }
        for write in try await transaction.commit(reads: transaction.completedReads()).writes {
            if write.operation == .delete {
                for id in ids(write.rows) { committed[id] = nil }
            } else {
                for row in DatabaseFixtures.rows(write.rows) { committed[row.id] = row }
            }
        }
        #expect(committed == model)
    }

    @Test func `a read set has the keys of the remote rows that met a condition`() async throws {
        var transaction = try begin((0..<10).map { Row(id: $0, price: Double($0)) })
        transaction.reads.add(
            scanOf: try transaction.state.outline(of: "t"), condition: "price > ?",
            parameters: [.number("5")])
        let keys = try #require(try await transaction.completedReads().tables["t"]).joinedKeys()
        #expect(ids(keys).sorted() == [6, 7, 8, 9])
    }

    @Test func `the whole table counts as read if the remote keys can't be fetched`() async throws {
        var transaction = try begin([Row(id: 0), Row(id: 1)], hasFailed: true)
        transaction.reads.add(
            scanOf: try transaction.state.outline(of: "t"), condition: "price > 5")
        #expect(try await transaction.completedReads().tables["t"]?.isWhole == true)
    }

    @Test func `an emptied table has no remote rows`() async throws {
        var transaction = try begin((0..<10).map { Row(id: $0) }, primaryKey: [])
        _ = try await write([Row(id: 20)], .insert, in: &transaction)
        #expect(
            try await SnapshotRows(transaction.state, of: local.database).rowCount(of: "t") == 11)
        try transaction.empty("t")
        _ = try await write([Row(id: 21)], .insert, in: &transaction)
        var seen: [Int64] = []
        try await SnapshotRows(transaction.state, of: local.database)
            .scan(ScanRequest(table: "t")) { seen += ids($0, column: 1) }
        #expect(seen == [21])
    }
}
