/// Decides which reservations of a ``MemoryAccount`` are granted, and in which order (`docs/internals/memory.md`).
struct MemoryLedger: Sendable {
    /// The change of one reservation from `held` to `wanted` bytes.
    struct Request: Sendable {
        let owner: MemoryOwner
        let purpose: MemoryPurpose
        let held: Int
        let wanted: Int

        var growth: Int { wanted - held }

        /// By how many fortieths of the limit the request may exceed what large requests can fill.
        var headroom: Int {
            if wanted > MemoryLedger.smallByteCountMax { return 0 }
            if owner.isOperator, !purpose.isLasting || purpose == .connection { return 7 }
            if wanted > MemoryLedger.tinyByteCountMax { return purpose.isLasting ? 1 : 2 }
            return purpose.isLasting ? 3 : 4
        }
    }

    enum Verdict: Sendable, Equatable {
        case granted
        case queued(ticket: Int)
        case busy
        case tooLarge
    }

    /// The waiters that must not overtake each other; `owner` is nil for those of all callers.
    private struct Lane: Hashable {
        let owner: MemoryOwner.Key?
        let headroom: Int
    }

    static let smallByteCountMax: Int = 1 << 20
    static let tinyByteCountMax: Int = 64 << 10
    static let waiterCountMax: Int = 1024

    var limit: Int
    /// What all clients hold.
    private(set) var used: Int = 0
    /// By `MemoryPurpose.position`, including the node's own work.
    private(set) var usedByPurpose: [Int] = MemoryPurpose.allCases.map { _ in 0 }
    private(set) var usedByOwner: [MemoryOwner.Key: Int] = [:]
    private(set) var waiters: [(ticket: Int, request: Request)] = []
    private var lastTicket: Int = 0

    init(limit: Int) { self.limit = limit }

    /// It is less than a caller's share, so that the caller's connections don't keep its largest request waiting.
    var requestByteCountMax: Int { limit / 40 * 24 }

    /// Grants a request if it fits now, even while others wait: work that has begun must end to free its memory.
    mutating func attempt(_ request: Request) -> Verdict {
        if request.growth > 0, request.owner.key != .node {
            guard request.wanted <= requestByteCountMax else { return .tooLarge }
            guard fullLane(for: request) == nil else { return .busy }
        }
        record(request)
        return .granted
    }

    /// Grants a request unless it lacks room or earlier ones precede it, and otherwise queues it.
    mutating func enqueue(_ request: Request) -> Verdict {
        let mustQueue =
            request.growth > 0 && request.owner.key != .node
            && request.wanted <= requestByteCountMax
            && waiters.contains { precedes($0.request, request) }
        if !mustQueue {
            let verdict = attempt(request)
            guard verdict == .busy else { return verdict }
        }
        guard mayWait(request) else { return .busy }
        lastTicket += 1
        waiters.append((lastTicket, request))
        return .queued(ticket: lastTicket)
    }

    mutating func cancel(_ ticket: Int) { waiters.removeAll { $0.ticket == ticket } }

    /// Grants the waiting requests whose turn has come, and returns their tickets.
    mutating func admit() -> [Int] {
        var blocked: Set<Lane> = []
        var tickets: [Int] = []
        for (ticket, request) in waiters {
            if blocked.contains(Lane(owner: request.owner.key, headroom: request.headroom))
                || blocked.contains(Lane(owner: nil, headroom: request.headroom))
            {
                continue
            }
            if let lane = fullLane(for: request) {
                blocked.insert(lane)
            } else {
                record(request)
                tickets.append(ticket)
            }
        }
        for ticket in tickets { cancel(ticket) }
        return tickets
    }

    /// Counts a change, whether or not it fits.
    mutating func record(_ request: Request) {
        usedByPurpose[request.purpose.position] += request.growth
        guard request.owner.key != .node else { return }
        used += request.growth
        let total = usedByOwner[request.owner.key, default: 0] + request.growth
        precondition(total >= 0, "more memory was released than reserved")
        usedByOwner[request.owner.key] = total == 0 ? nil : total
    }

    private func precedes(_ waiter: Request, _ request: Request) -> Bool {
        waiter.headroom == request.headroom
            && (waiter.owner.key == request.owner.key || fullLane(for: waiter)?.owner == nil)
    }

    /// Nil if the request fits. A caller that has used up its share delays only its own requests.
    private func fullLane(for request: Request) -> Lane? {
        let headroom = request.headroom
        let share = limit / 40 * (25 + headroom)
        if used + request.growth <= share { return nil }
        if usedByOwner[request.owner.key, default: 0] + request.growth > share {
            return Lane(owner: request.owner.key, headroom: headroom)
        }
        return used + request.growth > limit / 40 * (33 + headroom)
            ? Lane(owner: nil, headroom: headroom) : nil
    }

    /// Waiters keep what they hold, so each must fit beside the holdings of all of them. This rules out a deadlock.
    private func mayWait(_ request: Request) -> Bool {
        var held = request.held
        var growthMax = request.growth
        var ownCount = 0
        for (_, waiter) in waiters {
            held += waiter.held
            growthMax = max(growthMax, waiter.growth)
            if waiter.owner.key == request.owner.key, waiter.headroom == request.headroom {
                ownCount += 1
            }
        }
        return held + growthMax <= requestByteCountMax && waiters.count < Self.waiterCountMax
            && ownCount < Self.waiterCountMax / 4
    }
}
