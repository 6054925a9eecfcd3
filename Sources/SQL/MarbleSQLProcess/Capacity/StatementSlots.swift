/// Decides which steps of statements run, and which wait. A call has at most one step at a time.
struct StatementSlots: Sendable {
    /// A set of slots. A step may use its own lane and all lanes before it.
    enum Lane: Int, Sendable, CaseIterable {
        case ordinary
        /// For steps that read no rows of tables, such as parsing and catalog queries.
        case brief
        /// For the brief steps of administrators.
        case operators
    }

    struct Step: Sendable {
        var call: Int
        var caller: Int
        var lane: Lane = .ordinary
        /// The memory that it needs outside of DuckDB's limit.
        var byteCount: Int = 0
    }

    private struct Load {
        var count: Int = 0
        var byteCount: Int = 0

        /// What one caller may use of this limit.
        var share: Load {
            Load(count: max(count * 7 / 8, 1), byteCount: byteCount / 8 * 7)
        }

        func admits(_ step: Step, beside used: Load) -> Bool {
            used.count < count && used.byteCount + step.byteCount <= byteCount
        }

        mutating func add(_ step: Step, times factor: Int) {
            count += factor
            byteCount += factor * step.byteCount
        }
    }

    private struct Pool {
        let limit: Load
        let callerLimit: Load
        var total: Load = Load()
        var callers: [Int: Load] = [:]

        func admits(_ step: Step) -> Bool {
            limit.admits(step, beside: total)
                && callerLimit.admits(step, beside: callers[step.caller] ?? Load())
        }

        mutating func add(_ step: Step, times factor: Int) {
            total.add(step, times: factor)
            var own = callers[step.caller] ?? Load()
            own.add(step, times: factor)
            callers[step.caller] = own.count > 0 ? own : nil
        }
    }

    /// Keeps room in the ordinary lane for the longest waiting step that needs memory. The steps that overtake it share the
    /// rest, so it fits once the earlier ones have ended.
    private struct Reservation {
        let call: Int
        /// Counts the waiting step and `overtakers`.
        var pool: Pool
        var overtakers: Set<Int> = []
    }

    /// The size of each lane other than the ordinary one.
    static let reservedCount: Int = 4

    /// By lane.
    private var pools: [Pool]
    private var running: [Int: (step: Step, pool: Int)] = [:]
    private var waiting: [Step] = []
    private var reservation: Reservation?

    /// - Parameter limitsCallers: false if all steps are the work of nodes.
    init(countMax: Int, byteCountMax: Int, limitsCallers: Bool) {
        pools = Lane.allCases.map { lane in
            let limit = Load(
                count: lane == .ordinary ? countMax : Self.reservedCount, byteCount: byteCountMax)
            return Pool(limit: limit, callerLimit: limitsCallers ? limit.share : limit)
        }
    }

    /// Returns true if the step runs now. Otherwise it waits.
    mutating func submit(_ step: Step) -> Bool {
        precondition(running[step.call] == nil, "a call has one step at a time")
        var step = step
        // Even the largest step can run, and leaves room for other callers.
        step.byteCount = min(step.byteCount, pools[0].limit.byteCount / 2)
        guard let pool = pool(for: step) else {
            waiting.append(step)
            renewReservation()
            return false
        }
        start(step, in: pool)
        return true
    }

    /// Removes the step of a call if it is still waiting, and returns the calls whose steps run now.
    mutating func withdraw(_ call: Int) -> [Int] {
        let wasReserved: Bool = reservation?.call == call
        removeWaiting(call)
        return wasReserved ? startWaiting() : []
    }

    /// Frees the slot of a call if it has one, and returns the calls whose steps run now.
    ///
    /// The caller with the fewest running steps is served first, beginning with its oldest call.
    mutating func release(_ call: Int) -> [Int] {
        guard let ended = running.removeValue(forKey: call) else { return [] }
        pools[ended.pool].add(ended.step, times: -1)
        if reservation?.overtakers.remove(call) != nil {
            reservation?.pool.add(ended.step, times: -1)
        }
        return startWaiting()
    }

    private mutating func startWaiting() -> [Int] {
        var started: [Int] = []
        while let next = waiting.filter({ pool(for: $0) != nil }).min(by: { rank($0) < rank($1) }),
            let pool = pool(for: next)
        {
            start(next, in: pool)
            removeWaiting(next.call)
            started.append(next.call)
        }
        return started
    }

    private mutating func removeWaiting(_ call: Int) {
        waiting.removeAll { $0.call == call }
        renewReservation()
    }

    private mutating func renewReservation() {
        let first: Step? = waiting.first { $0.byteCount > 0 }
        guard first?.call != reservation?.call else { return }
        var pool = Pool(limit: pools[0].limit, callerLimit: pools[0].callerLimit)
        if let first { pool.add(first, times: 1) }
        reservation = first.map { Reservation(call: $0.call, pool: pool) }
    }

    private func overtakes(_ step: Step, in pool: Int) -> Bool {
        guard let reservation else { return false }
        return pool == 0 && step.byteCount > 0 && step.call != reservation.call
    }

    private func rank(_ step: Step) -> (Int, Int) {
        (pools[0].callers[step.caller]?.count ?? 0, step.call)
    }

    private func pool(for step: Step) -> Int? {
        (0...step.lane.rawValue).first { pool in
            pools[pool].admits(step)
                && (!overtakes(step, in: pool) || reservation?.pool.admits(step) == true)
        }
    }

    private mutating func start(_ step: Step, in pool: Int) {
        pools[pool].add(step, times: 1)
        running[step.call] = (step, pool)
        guard overtakes(step, in: pool) else { return }
        reservation?.pool.add(step, times: 1)
        reservation?.overtakers.insert(step.call)
    }
}
