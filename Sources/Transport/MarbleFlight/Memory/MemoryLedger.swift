/// Decides which reservations of a ``MemoryAccount`` are granted, and in which order (`docs/internals/memory.md`).
struct MemoryLedger: Sendable {
    /// The change of one reservation from `held` to `wanted` bytes.
    struct Request: Sendable {
        let owner: MemoryOwner
        let purpose: MemoryPurpose
        let held: Int
        let wanted: Int

        var growth: Int { wanted - held }

        /// A queue of new large uploads would take all freed memory, so they yield to the requests that have begun.
        var isNewUpload: Bool { purpose == .upload && held == 0 && headroom == 0 }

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

    /// The waiters that must not overtake each other; `owner` is nil for those of all callers. Purposes have separate lanes,
    /// because a request that holds an upload must not wait for its transaction behind further uploads.
    private struct Lane: Equatable {
        let owner: MemoryOwner.Key?
        let purpose: MemoryPurpose
        let headroom: Int

        init(_ request: Request, isShared: Bool) {
            owner = isShared ? nil : request.owner.key
            (purpose, headroom) = (request.purpose, request.headroom)
        }
    }

    /// A sum of reservations.
    struct Total: Sendable, Equatable {
        private(set) var byteCount: Int = 0
        private(set) var lastingByteCount: Int = 0
        private var largeByteCount: Int = 0

        mutating func record(_ request: Request) {
            byteCount += request.growth
            if request.purpose.isLasting { lastingByteCount += request.growth }
            if request.held > smallByteCountMax { largeByteCount -= request.held }
            if request.wanted > smallByteCountMax { largeByteCount += request.wanted }
            precondition(byteCount >= 0, "more memory was released than reserved")
        }

        /// Large reservations that were forced beyond the ceiling don't take the headroom of small ones.
        func allows(_ request: Request, ceiling: Int, unit: Int) -> Bool {
            let excess = max(0, largeByteCount - ceiling * unit)
            return byteCount - excess + request.growth <= (ceiling + request.headroom) * unit
        }
    }

    static let smallByteCountMax: Int = 1 << 20
    static let tinyByteCountMax: Int = 64 << 10
    static let waiterCountMax: Int = 1024

    // These sizes are in fortieths of the limit. A request gets less than a caller, so that the caller's idle
    // sessions don't keep its largest request waiting.
    private static let requestCeiling: Int = 24
    private static let callerCeiling: Int = 25
    private static let totalCeiling: Int = 33

    var limit: Int
    /// What all clients hold.
    private(set) var used: Total = Total()
    /// By `MemoryPurpose.position`, including the node's own work.
    private(set) var usedByPurpose: [Int] = MemoryPurpose.allCases.map { _ in 0 }
    private(set) var usedByOwner: [MemoryOwner.Key: Total] = [:]
    /// Those that hold memory come first.
    private(set) var waiters: [(ticket: Int, request: Request)] = []
    private var lastTicket: Int = 0

    init(limit: Int) { self.limit = limit }

    private var unit: Int { limit / 40 }
    var requestByteCountMax: Int { Self.requestCeiling * unit }

    /// Grants a request if it fits now, even while others wait: work that has begun must end to free its memory.
    mutating func attempt(_ request: Request) -> Verdict {
        if request.growth > 0, request.owner.key != .node {
            guard request.wanted <= requestByteCountMax else { return .tooLarge }
            guard fullLane(for: request) == nil else { return .busy }
        }
        record(request)
        return .granted
    }

    /// Like `attempt`, but it yields to the waiters of its lane.
    mutating func attemptInTurn(_ request: Request) -> Verdict {
        let mustYield =
            request.growth > 0 && request.owner.key != .node
            && request.wanted <= requestByteCountMax
            && waiters.contains { precedes($0.request, request) }
        return mustYield ? .busy : attempt(request)
    }

    /// Grants or queues a request. One that holds memory precedes those that don't, because it frees more when it ends.
    mutating func enqueue(_ request: Request) -> Verdict {
        let verdict = request.held > 0 ? attempt(request) : attemptInTurn(request)
        guard verdict == .busy, mayWait(request) else { return verdict }
        lastTicket += 1
        let position = request.held > 0 ? waiters.firstIndex { $0.request.held == 0 } : nil
        waiters.insert((lastTicket, request), at: position ?? waiters.count)
        return .queued(ticket: lastTicket)
    }

    mutating func cancel(_ ticket: Int) { waiters.removeAll { $0.ticket == ticket } }

    /// Grants the waiting requests whose turn has come, and returns their tickets.
    mutating func admit() -> [Int] {
        var blocked: [Lane] = []
        var ownersOfHolders: [MemoryOwner.Key?] = []
        var tickets: [Int] = []
        for (ticket, request) in waiters {
            if blocked.contains(Lane(request, isShared: false))
                || blocked.contains(Lane(request, isShared: true))
                || request.isNewUpload
                    && ownersOfHolders.contains(where: { $0 == nil || $0 == request.owner.key })
            {
                continue
            }
            if let lane = fullLane(for: request) {
                if dependsOnIdleClients(request) { continue }
                blocked.append(lane)
                if request.held > 0 { ownersOfHolders.append(lane.owner) }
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
        guard request.growth != 0, request.owner.key != .node else { return }
        used.record(request)
        var total = usedByOwner[request.owner.key] ?? Total()
        total.record(request)
        usedByOwner[request.owner.key] = total.byteCount == 0 ? nil : total
    }

    private func precedes(_ waiter: Request, _ request: Request) -> Bool {
        (Lane(waiter, isShared: true) == Lane(request, isShared: true)
            || waiter.held > 0 && request.isNewUpload)
            && (waiter.owner.key == request.owner.key || fullLane(for: waiter)?.owner == nil)
            && !dependsOnIdleClients(waiter)
    }

    /// Whether a request can't fit before some lasting reservations end. That may never happen, so others can overtake it.
    private func dependsOnIdleClients(_ request: Request) -> Bool {
        let own = usedByOwner[request.owner.key]?.lastingByteCount ?? 0
        return own + request.growth > (Self.callerCeiling + request.headroom) * unit
            || used.lastingByteCount + request.growth > (Self.totalCeiling + request.headroom)
                * unit
    }

    /// Nil if the request fits. A caller that has used up its share delays only its own requests.
    private func fullLane(for request: Request) -> Lane? {
        if used.byteCount + request.growth <= Self.callerCeiling * unit { return nil }
        let own = usedByOwner[request.owner.key] ?? Total()
        guard own.allows(request, ceiling: Self.callerCeiling, unit: unit) else {
            return Lane(request, isShared: false)
        }
        return used.allows(request, ceiling: Self.totalCeiling, unit: unit)
            ? nil : Lane(request, isShared: true)
    }

    /// Waiters keep what they hold, so each holder must fit beside the holdings of all of them. This rules out a deadlock.
    private func mayWait(_ request: Request) -> Bool {
        let lane = Lane(request, isShared: false)
        guard waiters.count < Self.waiterCountMax,
            waiters.count(where: { Lane($0.request, isShared: false) == lane })
                < Self.waiterCountMax / 4
        else { return false }
        guard request.held > 0 else { return true }
        var held = request.held
        var growthMax = request.growth
        for (_, waiter) in waiters where waiter.held > 0 {
            held += waiter.held
            growthMax = max(growthMax, waiter.growth)
        }
        return held + growthMax <= requestByteCountMax
    }
}
