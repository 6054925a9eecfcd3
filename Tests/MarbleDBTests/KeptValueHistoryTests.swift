import Foundation
import NIOCore
import Testing

@testable import MarbleDB

struct KeptValueHistoryTests {
    private func values(_ index: UInt64) -> KeptValues {
        var values = KeptValues(body: ByteBuffer(integer: index))
        values.descriptor.header = ByteBuffer(integer: index / 10)
        return values
    }

    private func loaded(_ path: String) -> KeptValueHistory {
        let history = KeptValueHistory(byteCountMax: 16 << 10)
        history.load(from: path)
        return history
    }

    @Test func `the latest values survive appending, rewriting and a torn file`() throws {
        let path = NSTemporaryDirectory() + "marble-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: path) }
        let history = loaded(path)
        for index: UInt64 in 1...5000 {
            history.add(values(index), at: 2 * index)
            guard index.isMultiple(of: 250) else { continue }
            history.save(to: path)
            let (copy, earlier) = (loaded(path), max(index, 301) - 300)
            #expect(copy[2 * index] == values(index))
            #expect(copy[2 * earlier] == values(earlier))
            #expect(copy[2 * index - 1] == nil)
        }
        #expect(history[2] == nil)
        let file = URL(fileURLWithPath: path)
        try Data(contentsOf: file).dropLast().write(to: file)
        #expect(loaded(path)[10_000] == nil)
        #expect(loaded(path)[9500] == values(4750))
    }
}
