import Foundation
import MarbleFlight
import NIOCore
import Testing

@testable import MarbleSQLProcess

@Suite struct MessageCodingTests {
    enum Choice: Codable, Equatable { case none, pair(Int, name: String?), more([Choice]) }
    enum Word: String, Codable { case first, second }

    struct Message: Codable, Equatable {
        var texts: [String?] = ["", nil, "é\0", String(repeating: "x", count: 5000)]
        var absent: Int?
        var wide: Int128? = .min
        var bytes = Data([0, 255])
        var choices: [String: Choice] = ["": .none, "a": .more([.pair(-1, name: nil), .more([])])]
        var lists: [[UInt32]?] = [[], nil, [1, .max]]
        var word = Word.second
        var number = -Double.infinity
        var flag = true
    }

    @Test func aMessageArrivesUnchanged() throws {
        #expect(try ByteBuffer(message: Message()).message(Message.self) == Message())
        #expect(try ByteBuffer(message: [Data]()).message([Data].self) == [])
    }

    @Test func everyTruncatedMessageIsRefused() throws {
        let bytes = try ByteBuffer(message: Message())
        for length in 0..<bytes.readableBytes {
            #expect(throws: FlightError.self) {
                try bytes.getSlice(at: 0, length: length)?.message(Message.self)
            }
        }
    }
}
