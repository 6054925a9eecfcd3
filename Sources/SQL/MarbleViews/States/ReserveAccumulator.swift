/// Computes a `Reserve` row by row, in memory of a fixed size that DuckDB owns and can spill.
package struct ReserveAccumulator {
    /// The memory has `end` and `last` before the reserve.
    package static let headerByteCount: Int = 4

    private let memory: UnsafeMutableRawPointer
    private let byteCountMax: Int

    package init(_ memory: UnsafeMutableRawPointer, byteCountMax: Int) {
        (self.memory, self.byteCountMax) = (memory, byteCountMax)
    }

    private var start: UnsafeMutableRawPointer { memory + Self.headerByteCount }
    private var end: Int { Int(memory.loadUnaligned(as: UInt16.self)) }
    /// The position of the last entry.
    private var last: Int { Int(memory.loadUnaligned(fromByteOffset: 2, as: UInt16.self)) }

    package var bytes: UnsafeRawBufferPointer { .init(start: start, count: end) }

    package func initialize(isDescending: Bool) {
        start.storeBytes(of: isDescending ? Reserve.descendingFlag : 0, as: UInt8.self)
        set(end: 1, last: 1)
    }

    package func add(_ new: Reserve.Entry) {
        var reserve = Reserve(bytes)
        let isDescending = reserve.isDescending
        reserve.offset = last
        let order = reserve.entry.map { new.compared(with: $0, isDescending: isDescending) } ?? 1
        guard order <= 0 || !reserve.isTruncated else { return }
        reserve.offset = order < 0 ? 1 : order == 0 ? last : end
        while let entry = reserve.entry, entry.compared(with: new, isDescending: isDescending) < 0 {
            reserve.offset += entry.byteCount
        }
        let (place, next) = (reserve.offset, reserve.offset + new.byteCount)
        guard let count = UInt32(exactly: reserve.take(new) + 1), next <= byteCountMax,
            max(new.key.count, new.payload.count) <= UInt8.max
        else { return keep(place, isTruncated: true) }
        guard count == 1 else { return new.write(count: count, to: start + place) }
        let needed = end + new.byteCount
        let kept = min(needed, byteCountMax)
        (start + next).copyMemory(from: start + place, byteCount: kept - next)
        new.write(count: 1, to: start + place)
        guard kept == needed else { return keep(kept, from: place, isTruncated: true) }
        set(end: needed, last: order > 0 ? place : last + new.byteCount)
    }

    package func add(_ other: ReserveAccumulator) {
        guard end > 1 || Reserve(bytes).isTruncated else {
            return memory.copyMemory(
                from: other.memory, byteCount: Self.headerByteCount + other.end)
        }
        let merged = Reserve(bytes).merging(
            new: Reserve(other.bytes), removed: Reserve(.init(start: nil, count: 0)),
            entryCountMax: .max, byteCountMax: byteCountMax)
        start.copyMemory(from: merged, byteCount: merged.count)
        keep(merged.count, isTruncated: false)
    }

    /// Keeps the whole entries within some bytes.
    ///
    /// - Parameter known: the position of one of them.
    private func keep(_ byteCount: Int, from known: Int = 1, isTruncated: Bool) {
        if isTruncated {
            start.storeBytes(of: start.load(as: UInt8.self) | Reserve.truncatedFlag, as: UInt8.self)
        }
        var (reserve, last) = (Reserve(.init(start: start, count: byteCount)), 1)
        reserve.offset = known
        while let entry = reserve.entry {
            last = reserve.offset
            reserve.offset += entry.byteCount
        }
        set(end: reserve.offset, last: last)
    }

    private func set(end: Int, last: Int) {
        memory.storeBytes(of: UInt16(end), as: UInt16.self)
        memory.storeBytes(of: UInt16(last), toByteOffset: 2, as: UInt16.self)
    }
}
