internal import Synchronization

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// Writable memory of a `BufferOverflow`, which lives as long as this object.
package protocol OverflowMemory: AnyObject {
    /// The address, which is aligned to 16 bytes.
    var base: UnsafeMutableRawPointer { get }

    /// Declares that the first bytes no longer change, so that damage to them can be detected.
    func seal(byteCount: Int)
}

/// Supplies the memory for the buffers that exceed a `BufferHeap`'s limit.
package protocol BufferOverflow: Sendable {
    /// Returns nil if no memory is available.
    ///
    /// - Parameter heapGrowth: how many bytes the heap takes instead if the result is nil.
    func allocate(byteCount: Int, heapGrowth: Int) -> (any OverflowMemory)?

    /// Ends the process if any sealed memory has changed. It blocks.
    func verify()
}

/// Allocates the memory of Arrow buffers, and can limit how much of it is on the heap (`docs/internals/memory.md`).
package final class BufferHeap: Sendable {
    /// Writable memory, which its only user must pass to `release`.
    package struct Allocation {
        package fileprivate(set) var base: UnsafeMutableRawPointer
        fileprivate(set) var byteCount: Int
        /// Nil if the memory is on the heap.
        fileprivate(set) var owner: (any OverflowMemory)?

        /// Declares that the first bytes no longer change.
        @inline(__always)
        package func seal(byteCount: Int) { owner?.seal(byteCount: byteCount) }
    }

    package static let shared: BufferHeap = BufferHeap()

    /// Smaller allocations are not counted, so that small commits pay nothing for the limit.
    private static let countedByteCountMin: Int = 4 << 10
    /// Smaller allocations may exceed the limit by an eighth, so that one huge write doesn't slow down all other work.
    private static let largeByteCountMin: Int = 256 << 10

    private let heapCount: Atomic<Int> = Atomic(0)
    private let overflowCount: Atomic<Int> = Atomic(0)
    private let limit: Atomic<Int> = Atomic(.max / 2)
    private let overflow: Mutex<(any BufferOverflow)?> = Mutex(nil)

    /// The size of the counted allocations on the heap.
    package var heapByteCount: Int { heapCount.load(ordering: .relaxed) }

    /// The size of the allocations that the overflow has supplied.
    package var overflowByteCount: Int { overflowCount.load(ordering: .relaxed) }

    /// Sends allocations beyond a total size to an overflow. They stay on the heap if it has no memory for them.
    package func setLimit(byteCount: Int, overflow: any BufferOverflow) {
        self.overflow.withLock { $0 = overflow }
        limit.store(min(byteCount, .max / 2), ordering: .relaxed)
    }

    /// Ends the process if a buffer of the overflow is damaged. Call it before rows that may derive from such buffers become durable.
    package func verifyOverflow() {
        let current: (any BufferOverflow)? = overflow.withLock { $0 }
        current?.verify()
    }

    /// The memory is aligned to 16 bytes.
    @inline(__always)
    package func allocate(byteCount wanted: Int) -> Allocation {
        let byteCount = max(wanted, 16)
        if byteCount >= Self.countedByteCountMin, let spilled = admit(byteCount, replacing: 0) {
            return spilled
        }
        return Self.checked(malloc(byteCount), byteCount: byteCount)
    }

    @inline(__always)
    package func release(_ allocation: Allocation) {
        guard allocation.owner == nil else {
            overflowCount.subtract(allocation.byteCount, ordering: .relaxed)
            return
        }
        if allocation.byteCount >= Self.countedByteCountMin {
            heapCount.subtract(allocation.byteCount, ordering: .relaxed)
        }
        free(allocation.base)
    }

    /// Replaces an allocation by a larger one that begins with the same bytes.
    func grow(_ old: Allocation, to byteCount: Int) -> Allocation {
        precondition(old.byteCount < byteCount, "an allocation must not shrink")
        var other: Allocation?
        if old.owner != nil {
            other = allocate(byteCount: byteCount)
        } else if byteCount >= Self.countedByteCountMin {
            let counted = old.byteCount >= Self.countedByteCountMin ? old.byteCount : 0
            other = admit(byteCount, replacing: counted)
        }
        // The system moves large memory without a copy.
        guard let other else {
            return Self.checked(realloc(old.base, byteCount), byteCount: byteCount)
        }
        other.base.copyMemory(from: old.base, byteCount: old.byteCount)
        withExtendedLifetime(old.owner) { release(old) }
        return other
    }

    /// Either counts an allocation as one on the heap and returns nil, or returns memory of the overflow.
    @inline(never)
    private func admit(_ byteCount: Int, replacing counted: Int) -> Allocation? {
        let total = heapCount.wrappingAdd(byteCount - counted, ordering: .relaxed).newValue
        let limit = limit.load(ordering: .relaxed)
        guard total > limit + (byteCount < Self.largeByteCountMin ? limit / 8 : 0),
            let owner = overflow.withLock({ $0 })?.allocate(
                byteCount: byteCount, heapGrowth: byteCount - counted)
        else { return nil }
        heapCount.subtract(byteCount - counted, ordering: .relaxed)
        overflowCount.add(byteCount, ordering: .relaxed)
        return Allocation(base: owner.base, byteCount: byteCount, owner: owner)
    }

    @inline(__always)
    private static func checked(_ base: UnsafeMutableRawPointer?, byteCount: Int) -> Allocation {
        guard let base else { outOfMemory(byteCount) }
        return Allocation(base: base, byteCount: byteCount)
    }

    private static func outOfMemory(_ byteCount: Int) -> Never {
        fatalError("out of memory: \(byteCount) bytes can't be allocated")
    }
}
