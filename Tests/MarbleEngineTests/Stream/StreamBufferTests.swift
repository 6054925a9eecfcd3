import MarbleArrow
import MarbleDB
import NIOCore
import Testing

@testable import MarbleEngine

@Suite struct StreamBufferTests {
    private let buffer = StreamBuffer(
        schema: ByteBuffer(bytes: ArrowIPC.encodeSchema(ArrowSchema([ArrowField("n", .int64)]))),
        firstBatch: 0)

    @discardableResult
    private func take(_ bodies: String...) -> [String] {
        for body in bodies { buffer.append(StreamMessage(body: ByteBuffer(string: body))) }
        let messages = (0..<buffer.waitingCount).map { buffer[waiting: $0] }
        for message in messages { buffer.take(message) }
        return messages.map { String(buffer: $0.body) }
    }

    private func replayed() -> [String]? {
        guard buffer.canRewind else { return nil }
        buffer.rewind()
        return take()
    }

    @Test func `a stream continues after its last answered batch`() {
        take("0", "", "1", "2")
        buffer.answered()
        buffer.answered()
        #expect(replayed() == ["2"])
        buffer.answered()
        #expect(replayed() == [] && buffer.isAnswered && buffer.byteCount == 0)
    }

    @Test func `released batches prevent a replay until they are answered`() {
        take(String(repeating: "0", count: 8000), "1")
        #expect(replayed()?.count == 2)
        buffer.release(keeping: 4096)
        #expect(replayed() == nil)
        buffer.answered()
        #expect(replayed() == ["1"])
    }
}
