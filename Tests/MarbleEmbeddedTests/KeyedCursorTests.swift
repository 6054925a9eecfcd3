import MarbleEmbedded
import MarbleFlight
import NIOCore
import Testing

@testable import MarbleClient

/// Nodes can send the same build of a view as its differences, or as a truncation and all rows.
struct KeyedCursorTests {
    /// Resumes a cursor with some operations of an incomplete commit.
    private func resume(_ cursor: inout ChangeCursor, with operations: [String]) throws -> (
        isTruncated: Bool, newCount: Int
    ) {
        let ticket = String(buffer: try cursor.resume().bytes)
        let rows = try ArrowRowEncoder().encode(operations.map { Row(operation: $0, index: 8) })
        _ = try cursor.receive(FlightData(schema: rows.schema))
        var message = FlightData(batch: rows)
        message.appMetadata = ByteBuffer(string: #"{"index": 7}"#)
        return (
            ticket.firstRange(of: "truncated") != nil,
            try cursor.receive(message).rows?.rowCount ?? 0
        )
    }

    private struct Row: Codable {
        let operation: String
        let index: UInt64
    }

    @Test func `a schema and repeated rows don't show that a stream is served`() throws {
        var cursor = ChangeCursor(ChangeRequest(table: "v", after: 7))
        for (operations, isServed) in [(["delete"], true), (["delete"], false)] {
            _ = try resume(&cursor, with: operations)
            #expect(cursor.isServed == isServed)
        }
        let schema: ArrowSchema = try #require(cursor.schema)
        _ = try cursor.resume()
        _ = try cursor.receive(FlightData(schema: schema))
        #expect(!cursor.isServed)
        _ = try cursor.receive(FlightData(batch: .empty(schema)))
        #expect(cursor.isServed)
    }

    @Test func `an interrupted build starts again only if it becomes a truncation`() throws {
        var request = ChangeRequest(table: "v", after: 7)
        request.details = .keyed
        var cursor = ChangeCursor(request)
        #expect(try resume(&cursor, with: ["delete"]) == (false, 1))
        #expect(try resume(&cursor, with: ["delete", "upsert"]) == (false, 1))
        #expect(try resume(&cursor, with: ["truncate", "upsert"]) == (false, 2))
        #expect(try resume(&cursor, with: ["truncate", "upsert", "upsert"]) == (true, 1))
    }
}
