import NIOCore
import NIOHPACK
import Testing

@testable import MarbleFlight

struct HTTP2FieldEncoderTests {
    /// An encoder and the decoder of its peer.
    private struct Ends {
        var encoder = HTTP2FieldEncoder()
        var decoder = HPACKDecoder(allocator: ByteBufferAllocator())
        var hitCount = 0

        /// Sends the headers as a stream does, and returns the block.
        @discardableResult
        mutating func send(_ headers: HPACKHeaders) throws -> ByteBuffer {
            var block = ByteBuffer()
            if let cached = encoder.cachedBlock(of: headers, as: .trailers) {
                block = cached
                hitCount += 1
            } else {
                try encoder.encode(headers, validAs: .trailers, to: &block)
            }
            var unread = block
            let received = try decoder.decodeHeaders(from: &unread)
            #expect(received.map(\.name) == headers.map(\.name))
            #expect(received.map { Array($0.value.utf8) } == headers.map { Array($0.value.utf8) })
            return block
        }
    }

    @Test func `a cached block is dropped when the table changes`() throws {
        var ends = Ends()
        for value in 0..<3 {
            for _ in 0..<3 { try ends.send(["x": "same"]) }
            try ends.send(["y": "\(value)"])
        }
        #expect(ends.hitCount == 5)
    }

    @Test func `a new table size is announced by the next block`() throws {
        var ends = Ends()
        for _ in 0..<3 { try ends.send(["x": "1"]) }
        ends.encoder.setTableByteCount(0)
        #expect(try ends.send(["x": "1"]).readableBytesView.first == 0x20)
    }

    @Test func `a block is used only for the same fields, order and kind`() throws {
        var ends = Ends()
        for _ in 0..<2 { try ends.send(["x": "K", "y": "2"]) }
        #expect(ends.encoder.cachedBlock(of: ["x": "K", "y": "2"], as: .trailers) != nil)
        #expect(ends.encoder.cachedBlock(of: ["x": "K", "y": "2"], as: .request) == nil)
        var sensitive: HPACKHeaders = ["x": "K"]
        sensitive.add(name: "y", value: "2", indexing: .neverIndexed)
        // The Kelvin sign is canonically equivalent to K.
        let others: [HPACKHeaders] = [
            ["y": "2", "x": "K"], ["x": "K"], ["x": "\u{212A}", "y": "2"], sensitive,
        ]
        for other in others {
            #expect(ends.encoder.cachedBlock(of: other, as: .trailers) == nil)
        }
    }
}
