import Testing

@testable import MarbleArrow

@Suite struct BufferHeapTests {
    private final class Memory: OverflowMemory {
        let base: UnsafeMutableRawPointer

        init(byteCount: Int) { base = .allocate(byteCount: byteCount, alignment: 16) }

        deinit { base.deallocate() }

        func seal(byteCount: Int) {}
    }

    private struct Overflow: BufferOverflow {
        var isFull = false
        var growthMax = Int.max

        func allocate(byteCount: Int, heapGrowth: Int) -> (any OverflowMemory)? {
            #expect(heapGrowth <= growthMax)
            return isFull ? nil : Memory(byteCount: byteCount)
        }

        func verify() {}
    }

    @Test func `buffers keep their bytes, and the heap its limit, while they grow`() {
        let (heap, limit) = (BufferHeap(), 1 << 20)
        heap.setLimit(byteCount: limit, overflow: Overflow())
        var all = (0..<20).map { heap.allocate(byteCount: 16 + 500 * $0) }
        for (number, own) in all.enumerated() { own.base.storeBytes(of: number, as: Int.self) }
        for _ in 0..<4 {
            all = all.map { heap.grow($0, to: 3 * $0.byteCount) }
            #expect(heap.heapByteCount <= limit + limit / 8)
            #expect(all.map { $0.base.load(as: Int.self) } == Array(0..<20))
        }
        #expect(heap.overflowByteCount > limit)
        all.forEach(heap.release)
        #expect(heap.heapByteCount == 0 && heap.overflowByteCount == 0)
    }

    @Test func `a buffer stays on the heap if the overflow has no room`() {
        let heap = BufferHeap()
        heap.setLimit(byteCount: 0, overflow: Overflow(isFull: true, growthMax: 1 << 20))
        let allocation = heap.grow(heap.allocate(byteCount: 1 << 20), to: 2 << 20)
        #expect(heap.heapByteCount == 2 << 20 && heap.overflowByteCount == 0)
        heap.release(allocation)
        #expect(heap.heapByteCount == 0)
    }
}
