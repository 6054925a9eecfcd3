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

        /// Whether quick views can wait for its end, even if it is slow.
        var isBrief: Bool { expectedDuration <= RefreshRound.patience * 4 }

        func isMuchSlower(than other: Entry, at now: Instant) -> Bool {
            now - since > RefreshRound.patience + other.expectedDuration * 2
        }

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

    /// Gives a free slot to the next evaluation, and returns its ID. Slow views leave one slot to much quicker ones.
    mutating func admit(at now: Instant) -> Int? {
        guard running.count < slotCount, !waiting.isEmpty else { return nil }
        let admitsSlow = running.count { $0.isSlow(at: now) } < slotCount - 1
        return waiting.firstIndex { next in
            admitsSlow || !next.isKnownSlow
                || next.isBrief && running.allSatisfy { $0.isMuchSlower(than: next, at: now) }
        }.map { run($0, at: now) }
    }

    /// Passes an evaluation's slot to one that only much slower ones keep waiting, and returns the ID of that one.
    ///
    /// Only the youngest is displaced, so the least work is lost, and the oldest always finishes.
    mutating func displace(_ id: Int, at now: Instant) -> Int? {
        let quickest = waiting.indices.min {
            waiting[$0].expectedDuration < waiting[$1].expectedDuration
        }
        guard let quickest, case let next = waiting[quickest] else { return nil }
        let obstacles = running.filter { next.isBrief || $0.isSlow(at: now) }
        guard obstacles.count >= slotCount - 1,
            obstacles.allSatisfy({ $0.isMuchSlower(than: next, at: now) }),
            let victim = obstacles.dropFirst().last(where: { !$0.isCommitting }), victim.id == id
        else { return nil }
        // Each attempt gets twice the time of the last one, so that a view isn't displaced forever.
        if victim.isBrief || !next.isBrief, now - victim.since < victim.expectedDuration * 2 {
            return nil
        }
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
