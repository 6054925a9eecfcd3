import Foundation
import MarbleEmbedded
import MarbleFlight
import NIOCore
import Synchronization
import Testing

@testable import MarbleClient

/// Says the same changes to each subscriber, and ends the first one's call in the middle of an entry.
private final class BreakingService: FlightService {
    private let tickets = Mutex<[String]>([])
    var received: [String] { tickets.withLock { $0 } }

    func listActions(context: FlightCallContext) async throws -> [FlightActionType] { [] }

    func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        let count = tickets.withLock { tickets in
            tickets.append(String(buffer: ticket.bytes))
            return tickets.count
        }
        func batch(_ ids: [Int], _ operation: String, at indexes: [UInt64]) throws
            -> ArrowRecordBatch
        {
            try ArrowRecordBatch([
                "id": ids, "_operation": ids.map { _ in operation }, "_index": indexes,
            ])
        }
        let first = try batch([1, 2], "upsert", at: [4, 5])
        try await writer.write(
            FlightData(dataHeader: ByteBuffer(bytes: ArrowIPC.encodeSchema(first.schema))))
        if count == 1 {
            try await writer.write(Self.data(first, index: 4))
            throw FlightError(.unavailable, "the node is stopping")
        }
        // Another node may divide the entries in another way.
        try await writer.write(Self.data(batch([2, 3, 4], "upsert", at: [5, 5, 5]), index: 5))
        try await writer.write(Self.data(batch([1], "delete", at: [6]), index: 6))
        throw FlightError(.outOfRange, "no longer kept")
    }

    private static func data(_ batch: ArrowRecordBatch, index: UInt64) -> FlightData {
        let encoded = ArrowIPC.encodeRecordBatch(batch)
        var body = ByteBuffer()
        for segment in encoded.segments { segment.withUnsafeBytes { _ = body.writeBytes($0) } }
        return FlightData(
            dataHeader: ByteBuffer(bytes: encoded.header),
            appMetadata: ByteBuffer(string: "{\"index\":\(index)}"), dataBody: body)
    }
}

/// Following a table from Swift.
@Suite(.timeLimit(.minutes(5))) struct SubscriptionTests {
    @Test func `all that is written to a table comes in its order`() async throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let db = try await MarbleDatabase.open(directory)
        let trades = [
            Trade(id: 1, name: "one", price: 1), Trade(id: 2, name: "two", price: nil),
        ]
        try await db.write(trades, to: "trades", key: "id")
        var changes = db.subscribe(to: "trades", after: 0).makeAsyncIterator()
        let first = try #require(try await changes.next())
        #expect(first.operation == .upsert)
        #expect(try first.rows(as: Trade.self) == trades)
        try await db.delete([trades[0]], from: "trades")
        try await db.insert([Trade(id: 3, name: "three", price: 3)], into: "trades")
        let deleted = try #require(try await changes.next())
        #expect(deleted.operation == .delete)
        #expect(Array(try deleted.rows["id", as: Int.self]) == [1])
        let inserted = try #require(try await changes.next())
        #expect(inserted.operation == .insert)
        #expect(inserted.index > deleted.index)
        // An open subscription doesn't hold up the end.
        await db.close()
        await #expect(throws: MarbleDatabaseError.self) { try await changes.next() }
    }

    @Test func `a subscription can include a snapshot, previous rows and times`() async throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let db = try await MarbleDatabase.open(directory)
        let trades = [Trade(id: 1, name: "one", price: 1), Trade(id: 2, name: "two", price: 20)]
        let columns: ArrowRecordBatch = try ArrowRowEncoder().encode(trades)
        let schema = ArrowSchema(columns.schema.fields, metadata: ["marble.keep_changes": "1 hour"])
        try await db.create("trades", schema: schema, key: "id")
        try await db.write(trades, to: "trades")
        var changes = db.subscribe(
            to: "trades", where: "price > ?", [10], including: [.snapshot, .previous, .commitTime]
        ).makeAsyncIterator()
        let first = try #require(try await changes.next())
        #expect(first.operation == .snapshot && first.previous == nil && first.commitTime == nil)
        #expect(try first.rows(as: Trade.self) == [trades[1]])
        try await db.write([Trade(id: 2, name: "two", price: 5)], to: "trades")
        let second = try #require(try await changes.next())
        #expect(second.operation == .delete && second.commitTime != nil)
        #expect(try second.previous?["price", as: Double.self].map(\.self) == [20])
        await db.close()
    }

    @Test func `a subscription goes on when the table gets other columns`() async throws {
        let directory = FileManager.default.temporaryDirectory
            .appendingPathComponent("marble-test-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let db = try await MarbleDatabase.open(directory)
        try await db.write([Trade(id: 1, name: "one", price: 1)], to: "trades", key: "id")
        var changes = db.subscribe(to: "trades", after: 0).makeAsyncIterator()
        #expect(try await changes.next()?.rows["id", as: Int.self].map(\.self) == [1])
        try await db.write([Trade(id: 2, name: "two", price: 2)], to: "trades")
        var fields = try await db.schema(of: "trades").fields
        fields[2] = ArrowField("note", .utf8)
        let message = ArrowIPC.encodeSchema(ArrowSchema(fields))
        let length = withUnsafeBytes(of: UInt32(message.count).littleEndian) { Array($0) }
        let schema = Data([255, 255, 255, 255] + length + message).base64EncodedString()
        let alteration = "{\"table\": \"trades\", \"schema\": \"\(schema)\"}"
        _ = try await db.calls.act("alter_table", body: alteration)
        let noted = try ArrowRecordBatch(["id": [3], "name": ["three"], "note": ["new"]])
        try await db.write(noted, to: "trades")
        let second = try #require(try await changes.next())
        #expect(second.rows.schema.fields.map(\.name) == ["id", "name", "price"])
        #expect(try second.rows(as: Trade.self) == [Trade(id: 2, name: "two", price: 2)])
        let third = try #require(try await changes.next())
        #expect(third.rows.schema.fields.map(\.name) == ["id", "name", "note"])
        #expect(try third.rows["note", as: String.self].map(\.self) == ["new"])
        await db.close()
    }

    @Test func `a broken subscription goes on without a change missing or doubled`() async throws {
        let service = BreakingService()
        let server = FlightServer(
            configuration: FlightServerConfiguration(host: "127.0.0.1", port: 0), service: service)
        try await server.start()
        let port = try #require(server.boundPort)
        let db = try await MarbleDatabase.connect(to: "127.0.0.1:\(port)")
        var seen: [String] = []
        let error = await #expect(throws: MarbleDatabaseError.self) {
            for try await change in db.subscribe(to: "t", after: 3) {
                let ids = try change.rows["id", as: Int.self].compactMap(\.self)
                seen.append("\(change.operation.rawValue) \(change.index) \(ids)")
            }
        }
        #expect(error?.code == .conflict)
        #expect(seen == ["upsert 4 [1]", "upsert 5 [2]", "upsert 5 [3, 4]", "delete 6 [1]"])
        #expect(service.received.count == 2)
        #expect(service.received.last?.contains("\"after\":4") == true)
        await db.close()
        await server.stop()
    }
}
