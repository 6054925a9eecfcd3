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

    /// The size of each lane other than the ordinary one.
    static let reservedCount: Int = 4

    /// By lane.
    private var pools: [Pool]
    private var running: [Int: (step: Step, pool: Int)] = [:]
    private var waiting: [Step] = []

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
            return false
        }
        start(step, in: pool)
        return true
    }

    /// Removes the step of a call if it is still waiting.
    mutating func withdraw(_ call: Int) { waiting.removeAll { $0.call == call } }

    /// Frees the slot of a call if it has one, and returns the calls whose steps run now.
    ///
    /// The caller with the fewest running steps is served first, beginning with its oldest call.
    mutating func release(_ call: Int) -> [Int] {
        guard let ended = running.removeValue(forKey: call) else { return [] }
        pools[ended.pool].add(ended.step, times: -1)
        var started: [Int] = []
        while let next = waiting.filter({ pool(for: $0) != nil }).min(by: { rank($0) < rank($1) }),
            let pool = pool(for: next)
        {
            withdraw(next.call)
            start(next, in: pool)
            started.append(next.call)
        }
        return started
    }

    private func rank(_ step: Step) -> (Int, Int) {
        (pools[0].callers[step.caller]?.count ?? 0, step.call)
    }

    private func pool(for step: Step) -> Int? {
        (0...step.lane.rawValue).first { pools[$0].admits(step) }
    }

    private mutating func start(_ step: Step, in pool: Int) {
        pools[pool].add(step, times: 1)
        running[step.call] = (step, pool)
    }
}
