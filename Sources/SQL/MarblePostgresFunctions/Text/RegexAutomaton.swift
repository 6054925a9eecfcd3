/// A nondeterministic automaton with several entries, which runs over one text without backtracking.
struct RegexAutomaton {
    private enum State {
        case accept
        case fork(Int, Int)
        case check(RegexNode.Constraint, next: Int)
        /// The bits specify which characters of ASCII the set has.
        case consume(set: Int, bits: UInt128, next: Int)
    }

    private typealias Thread = (state: Int, start: Int)

    private(set) var text: [Unicode.Scalar] = []
    private var states: [State] = [.accept]
    private var sets: [RegexSet] = []
    /// For each state, this has the last step that visited it.
    private var visits: [Int] = [0]
    private var step: Int = 0
    private var threads: [Thread] = []
    private var successors: [Thread] = []
    private var stack: [Int] = []
    /// Repeated searches could take quadratic time, so each text has a budget that is linear in its length.
    private var budget: Int = 1 << 22

    private static let stateCountMax: Int = 1 << 16

    mutating func load(_ bytes: UnsafeRawBufferPointer) {
        text.removeAll(keepingCapacity: true)
        if bytes.allSatisfy({ $0 < 0x80 }) {
            text.append(contentsOf: bytes.lazy.map { Unicode.Scalar($0) })
        } else {
            text.append(contentsOf: String(decoding: bytes, as: UTF8.self).unicodeScalars)
        }
        budget = (1 << 22) + 256 * text.count
    }

    /// Returns the entry of a node, which continues with another state.
    mutating func compile(_ node: RegexNode, isBackward: Bool = false, next: Int = 0) throws -> Int
    {
        try spend(1)
        switch node {
        case .character(let set):
            try spend(set.cost)
            sets.append(set)
            let bits: UInt128 = (0..<UInt8(128)).reduce(0) {
                set.contains(Unicode.Scalar($1)) ? $0 | 1 << $1 : $0
            }
            return try add(.consume(set: sets.count - 1, bits: bits, next: next))
        case .constraint(let kind): return try add(.check(kind, next: next))
        case .group(_, let inner): return try compile(inner, isBackward: isBackward, next: next)
        case .sequence(let items):
            return try (isBackward ? items : items.reversed()).reduce(next) {
                try compile($1, isBackward: isBackward, next: $0)
            }
        case .choice(let branches):
            let entries: [Int] = try branches.map {
                try compile($0, isBackward: isBackward, next: next)
            }
            return try entries.dropFirst().reduce(entries[0]) { try add(.fork($0, $1)) }
        case .repetition(let inner, let min, let max, _):
            var entry: Int = next
            if let max {
                for _ in min..<max {
                    entry = try add(
                        .fork(compile(inner, isBackward: isBackward, next: entry), next))
                }
            } else {
                entry = try add(.accept)
                let body: Int = try compile(inner, isBackward: isBackward, next: entry)
                states[entry] = .fork(body, next)
            }
            for _ in 0..<min { entry = try compile(inner, isBackward: isBackward, next: entry) }
            return entry
        }
    }

    private mutating func add(_ state: State) throws -> Int {
        guard states.count < Self.stateCountMax else { throw RegexParser.tooComplex }
        states.append(state)
        visits.append(0)
        return states.count - 1
    }

    private mutating func spend(_ cost: Int) throws {
        budget -= cost
        guard budget > 0 else { throw RegexParser.tooComplex }
    }

    /// Returns the bits of the ASCII characters at which a match can begin.
    func initials(of entry: Int) -> UInt128 {
        var (pending, seen, initials): ([Int], Set<Int>, UInt128) = ([entry], [], 0)
        while let state = pending.popLast() {
            guard seen.insert(state).inserted else { continue }
            switch states[state] {
            case .accept: return .max
            case .fork(let first, let second): pending += [first, second]
            case .check(_, let next): pending.append(next)
            case .consume(_, let bits, _): initials |= bits
            }
        }
        return initials
    }

    /// Returns the earliest match at or after a position.
    mutating func search(_ entry: Int, initials: UInt128, from: Int, isShortest: Bool) throws
        -> Range<Int>?
    {
        var match: Range<Int>?
        try scan(entry, from: from, to: text.count, initials: initials) { start, end in
            match = start..<end
            return isShortest ? start - 1 : start
        }
        return match
    }

    /// Returns the other ends of all matches that have one end at a position, the shortest first.
    mutating func ends(_ entry: Int, from: Int, to: Int) throws -> [Int] {
        var ends: [Int] = []
        try scan(entry, from: from, to: to, initials: nil) { start, end in
            ends.append(end)
            return start
        }
        return ends
    }

    /// - Parameter initials: nil if a match must begin at the first position.
    /// - Parameter accept: receives a match, and returns the latest start that is still of interest.
    private mutating func scan(
        _ entry: Int, from: Int, to: Int, initials: UInt128?,
        accept: (_ start: Int, _ end: Int) -> Int
    ) throws {
        var (position, latest): (Int, Int) = (from, initials == nil ? from : .max)
        threads.removeAll(keepingCapacity: true)
        while true {
            while threads.isEmpty, let initials, position < to, text[position].isASCII,
                initials &>> UInt128(text[position].value) & 1 == 0
            { position += 1 }
            // The threads are ordered by their starts, so the earliest one gets a state that several reach.
            if position == from || latest == .max { threads.append((entry, position)) }
            let scalar: Unicode.Scalar =
                position == to ? "\0" : text[to < from ? position - 1 : position]
            var cost: Int = 0
            step += 1
            successors.removeAll(keepingCapacity: true)
            for index in threads.indices where threads[index].start <= latest {
                let start: Int = threads[index].start
                stack.append(threads[index].state)
                while let state = stack.popLast() {
                    guard visits[state] != step else { continue }
                    (visits[state], cost) = (step, cost + 1)
                    switch states[state] {
                    case .accept: latest = accept(start, position)
                    case .fork(let first, let second):
                        stack.append(first)
                        stack.append(second)
                    case .check(let kind, let next):
                        if holds(kind, at: position) { stack.append(next) }
                    case .consume(let set, let bits, let next):
                        if !scalar.isASCII { cost += sets[set].cost }
                        if scalar.isASCII
                            ? bits &>> UInt128(scalar.value) & 1 == 1 : sets[set].contains(scalar)
                        {
                            successors.append((next, start))
                        }
                    }
                }
            }
            try spend(cost)
            swap(&threads, &successors)
            if position == to || threads.isEmpty && latest != .max { return }
            position += to < from ? -1 : 1
        }
    }

    private func holds(_ constraint: RegexNode.Constraint, at position: Int) -> Bool {
        func isWord(_ index: Int) -> Bool {
            text.indices.contains(index) && RegexSet.word.contains(text[index])
        }
        return switch constraint {
        case .start: position == 0
        case .end: position == text.count
        case .lineStart: position == 0 || text[position - 1] == "\n"
        case .lineEnd: position == text.count || text[position] == "\n"
        case .wordStart: !isWord(position - 1) && isWord(position)
        case .wordEnd: isWord(position - 1) && !isWord(position)
        case .boundary: isWord(position - 1) != isWord(position)
        case .interior: isWord(position - 1) == isWord(position)
        }
    }
}

extension RegexSet {
    fileprivate var cost: Int { ranges.count + complements.count }
}
