import MarbleArrow
import MarbleFlight
import NIOCore
import Testing

@testable import MarbleServer

@Suite struct PutReplayTests {
    private static let schema = ArrowSchema([ArrowField("n", .int64)])

    private func batch(_ number: Int64, rowCount: Int = 1) throws -> FlightData {
        let column = try ArrowArray([Int64](repeating: number, count: rowCount))
        var message = FlightData(
            batch: try ArrowRecordBatch(schema: Self.schema, columns: [column]))
        message.appMetadata = ByteBuffer(string: "\(number)")
        return message
    }

    private func numbers(_ replay: PutReplay) -> [String]? {
        replay.messages?.dropFirst().map { String(buffer: $0.appMetadata) }
    }

    @Test func `a stream continues after its last answered batch`() throws {
        let replay = PutReplay(preamble: [FlightData(schema: Self.schema)])
        replay.append([try batch(0), FlightData(), try batch(1), try batch(2)])
        replay.answered(2)
        #expect(numbers(replay) == ["2"])
        replay.answered(1)
        #expect(numbers(replay) == [] && replay.isCaughtUp)
    }

    @Test func `released batches prevent a replay until they are answered`() throws {
        let replay = PutReplay(preamble: [FlightData(schema: Self.schema)], byteCountMax: 4096)
        replay.append([try batch(0, rowCount: 1000)])
        #expect(numbers(replay) == ["0"])
        replay.append([try batch(1)])
        #expect(numbers(replay) == nil)
        replay.answered(1)
        #expect(numbers(replay) == ["1"])
    }
}
