/// Decides which evaluations of views run on a node (`docs/internals/view-groups.md`).
///
/// Each has its own buffers, so their number is limited. Any of them can turn out to be slow, and then gives way to a quicker one.
struct SlotQueue: Sendable {
    private struct Entry {
        let id: Int
        let expectedDuration: Duration
        /// When it began to wait, or to run.
        var since: Instant
        var isCommitting: Bool = false

        var isKnownSlow: Bool { expectedDuration > RefreshRound.patience }

        func isSlow(at now: Instant) -> Bool { isKnownSlow || now - since > RefreshRound.patience }
    }

    var slotCount: Int
    /// In both lists, the oldest entry is the first.
    private var running: [Entry] = []
    private var waiting: [Entry] = []

    init(slotCount: Int) { self.slotCount = slotCount }

    /// Nil unless the evaluation has a slot.
    func start(of id: Int) -> Instant? { running.first { $0.id == id }?.since }

    mutating func add(_ id: Int, expecting duration: Duration, waitingSince since: Instant) {
        waiting.insert(
            Entry(id: id, expectedDuration: duration, since: since),
            at: waiting.firstIndex { $0.since > since } ?? waiting.count)
    }

    mutating func remove(_ id: Int) {
        running.removeAll { $0.id == id }
        waiting.removeAll { $0.id == id }
    }

    /// Protects a finished evaluation from displacement.
    mutating func noteCommitting(_ id: Int) {
        guard let position = running.firstIndex(where: { $0.id == id }) else { return }
        running[position].isCommitting = true
    }

    /// Gives a free slot to the next evaluation, and returns its ID. Slow views leave one slot to the others.
    mutating func admit(at now: Instant) -> Int? {
        guard running.count < slotCount, !waiting.isEmpty else { return nil }
        let admitsSlow = running.count { $0.isSlow(at: now) } < slotCount - 1
        return waiting.firstIndex { admitsSlow || !$0.isKnownSlow }.map { run($0, at: now) }
    }

    /// Passes an evaluation's slot to one that only much slower ones keep waiting, and returns the ID of that one.
    ///
    /// Only the youngest is displaced, so the least work is lost, and the oldest always finishes.
    mutating func displace(_ id: Int, at now: Instant) -> Int? {
        let quickest = waiting.indices.min {
            waiting[$0].expectedDuration < waiting[$1].expectedDuration
        }
        guard let quickest, case let next = waiting[quickest] else { return nil }
        let obstacles = running.filter { !next.isKnownSlow || $0.isSlow(at: now) }
        let limit = RefreshRound.patience + next.expectedDuration * 2
        guard obstacles.count >= slotCount - 1, obstacles.allSatisfy({ now - $0.since > limit }),
            obstacles.dropFirst().last(where: { !$0.isCommitting })?.id == id
        else { return nil }
        running.removeAll { $0.id == id }
        return run(quickest, at: now)
    }

    private mutating func run(_ position: Int, at now: Instant) -> Int {
        var entry = waiting.remove(at: position)
        entry.since = now
        running.append(entry)
        return entry.id
    }
}
