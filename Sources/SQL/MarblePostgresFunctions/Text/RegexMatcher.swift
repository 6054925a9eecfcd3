/// Finds matches and their groups by PostgreSQL's rules, which prefer the longest or the shortest match to the first alternative.
struct RegexMatcher {
    /// This describes how to divide a match among the groups. The integers are entries of the automaton.
    private indirect enum Plan {
        case nothing
        case group(Int, Plan)
        case choice([(entry: Int, plan: Plan)])
        case sequence([Part])
        case iteration(Part)
    }

    private struct Part {
        let entry: Int
        /// This matches what follows the part, backward.
        let rest: Int
        let isShortest: Bool
        let plan: Plan
    }

    let pattern: RegexParser
    private var automaton: RegexAutomaton = RegexAutomaton()
    private var entry: Int = 0
    private var initials: UInt128 = 0
    private let isShortest: Bool
    private var plan: Plan = .nothing

    var text: [Unicode.Scalar] { automaton.text }

    init(_ pattern: RegexParser) throws {
        (self.pattern, isShortest) = (pattern, pattern.root.preference == .shortest)
        entry = try automaton.compile(pattern.root)
        initials = automaton.initials(of: entry)
        plan = try plan(for: pattern.root)
    }

    /// Returns the first matches in a text, which don't overlap.
    mutating func matches(in bytes: UnsafeRawBufferPointer, from start: Int = 0, limit: Int = .max)
        throws -> [Range<Int>]
    {
        automaton.load(bytes)
        var (position, matches): (Int, [Range<Int>]) = (start, [])
        while position <= text.count, matches.count < limit,
            let match = try automaton.search(
                entry, initials: initials, from: position, isShortest: isShortest)
        {
            matches.append(match)
            position = match.upperBound + (match.isEmpty ? 1 : 0)
        }
        return matches
    }

    /// Returns a match of the latest text, followed by its groups.
    mutating func groups(of match: Range<Int>) throws -> [Range<Int>?] {
        var groups: [Range<Int>?] = [match] + repeatElement(nil, count: pattern.groupCount)
        try divide(match, by: plan, among: &groups)
        return groups
    }

    private mutating func plan(for node: RegexNode) throws -> Plan {
        guard node.hasGroup else { return .nothing }
        switch node {
        case .character, .constraint: return .nothing
        case .group(let number, let inner): return .group(number, try plan(for: inner))
        case .choice(let branches):
            return .choice(try branches.map { (try automaton.compile($0), try plan(for: $0)) })
        case .sequence(let items):
            // Neighbors without groups form one part, unless their preferences conflict.
            var (runs, preference): ([[RegexNode]], RegexNode.Preference?) = ([], nil)
            for item in items {
                if runs.last?.last?.hasGroup != false || item.hasGroup
                    || (preference ?? item.preference) != (item.preference ?? preference)
                {
                    runs.append([])
                    preference = nil
                }
                runs[runs.count - 1].append(item)
                preference = preference ?? item.preference
            }
            let nodes: [RegexNode] = runs.map { $0.count == 1 ? $0[0] : .sequence($0) }
            guard nodes.count > 1 else { return try plan(for: nodes[0]) }
            return .sequence(
                try nodes.indices.map {
                    try part(
                        nodes[$0], before: .sequence(Array(nodes[($0 + 1)...])),
                        plan: plan(for: nodes[$0]))
                })
        case .repetition(let inner, 0, let max, _):
            let rest = RegexNode.repetition(inner, min: 0, max: max.map { $0 - 1 }, nil)
            return .iteration(try part(inner, before: rest, plan: plan(for: inner)))
        case .repetition(let inner, let min, let max, let preference):
            // The groups report the last repetition.
            let earlier = RegexNode.repetition(
                inner, min: min - 1, max: max.map { $0 - 1 }, preference)
            return .sequence([
                try part(earlier, before: inner, plan: .nothing),
                try part(inner, before: .sequence([]), plan: plan(for: inner)),
            ])
        }
    }

    private mutating func part(_ node: RegexNode, before rest: RegexNode, plan: Plan) throws -> Part
    {
        Part(
            entry: try automaton.compile(node), rest: try automaton.compile(rest, isBackward: true),
            isShortest: node.preference == .shortest, plan: plan)
    }

    private mutating func divide(
        _ range: Range<Int>, by plan: Plan, among groups: inout [Range<Int>?]
    ) throws {
        var (start, end): (Int, Int) = (range.lowerBound, range.upperBound)
        switch plan {
        case .nothing: break
        case .group(let number, let inner):
            groups[number] = range
            try divide(range, by: inner, among: &groups)
        case .choice(let branches):
            for branch in branches
            where try automaton.ends(branch.entry, from: start, to: end).last == end {
                return try divide(range, by: branch.plan, among: &groups)
            }
        case .sequence(let parts):
            for part in parts {
                let allowed = Set(try automaton.ends(part.rest, from: end, to: start))
                guard let middle = try self.end(of: part, in: start..<end, where: allowed.contains)
                else { return }
                try divide(start..<middle, by: part.plan, among: &groups)
                start = middle
            }
        case .iteration(let part):
            guard !range.isEmpty || !part.isShortest else { return }
            let allowed = Set(try automaton.ends(part.rest, from: end, to: start))
            while let middle = try self.end(
                of: part, in: start..<end,
                where: { allowed.contains($0) && ($0 > start || $0 == end) })
            {
                if middle == end { return try divide(start..<end, by: part.plan, among: &groups) }
                start = middle
            }
        }
    }

    private mutating func end(of part: Part, in range: Range<Int>, where isAllowed: (Int) -> Bool)
        throws -> Int?
    {
        let ends: [Int] = try automaton.ends(
            part.entry, from: range.lowerBound, to: range.upperBound)
        return part.isShortest ? ends.first(where: isAllowed) : ends.last(where: isAllowed)
    }
}
