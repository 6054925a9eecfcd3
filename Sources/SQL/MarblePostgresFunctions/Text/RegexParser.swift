/// Reads PostgreSQL's regular expressions. It refuses back references and lookaround, which need more than linear time.
struct RegexParser {
    private(set) var root: RegexNode = .sequence([])
    private(set) var groupCount: Int = 0
    private(set) var isGlobal: Bool = false
    private(set) var ignoresCase: Bool = false
    /// This estimates the size of RE2's program.
    private var weight: Int = 0
    private var rest: ArraySlice<Unicode.Scalar>
    private var isLiteral: Bool = false
    private var isExpanded: Bool = false
    private var excludesNewline: Bool = false
    private var anchorsLines: Bool = false

    static let tooComplex: FunctionError = invalid("it is too complex")
    private static let lengthMax: Int = 1 << 16
    private static let depthMax: Int = 32
    /// RE2 refuses nested repetitions whose counts have a larger product.
    private static let weightMax: Int = 1000
    private static let constraints: [Unicode.Scalar: RegexNode.Constraint] = [
        "A": .start, "Z": .end, "m": .wordStart, "M": .wordEnd, "y": .boundary, "Y": .interior,
    ]
    private static let shorthands: [Unicode.Scalar: String] = [
        "d": "digit", "s": "space", "w": "word",
    ]
    private static let controls: [Unicode.Scalar: UInt32] = [
        "a": 7, "b": 8, "B": 0x5C, "e": 27, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11,
    ]

    init(_ pattern: String, flags: String) throws {
        guard pattern.utf8.count <= Self.lengthMax else { throw Self.tooComplex }
        rest = Array(pattern.unicodeScalars)[...]
        for flag in flags.unicodeScalars {
            if flag == "g" { isGlobal = true } else { try set(flag) }
        }
        if !isLiteral, take("***=") { isLiteral = true }
        if !isLiteral { _ = take("***:") }
        if !isLiteral, rest.dropFirst(2).first?.properties.isAlphabetic == true, take("(?") {
            while !take(")") { try set(pop()) }
        }
        root = isLiteral ? .sequence(rest.map { literal($0.value) }) : try choice(depth: 0)
        guard isLiteral || rest.isEmpty else { throw Self.invalid("parentheses () not balanced") }
    }

    /// This is the expression in RE2's syntax, if RE2 can run it.
    var re2: String? {
        weight > Self.weightMax ? nil : root.re2.map { (ignoresCase ? "(?i)" : "") + $0 }
    }

    private static func invalid(_ reason: String) -> FunctionError {
        FunctionError("invalid regular expression: \(reason)")
    }

    private static func unsupported(_ subject: String) -> FunctionError {
        FunctionError("regular expressions with \(subject) are not supported; rewrite the pattern")
    }

    private mutating func set(_ flag: Unicode.Scalar) throws {
        switch flag {
        case "c", "i": ignoresCase = flag == "i"
        case "t", "x": isExpanded = flag == "x"
        case "m", "n", "p", "s", "w":
            (excludesNewline, anchorsLines) = (
                flag != "s" && flag != "w", flag != "s" && flag != "p"
            )
        case "q": isLiteral = true
        case "b", "e": throw Self.unsupported("the flag \(flag)")
        default: throw FunctionError("invalid regular expression option: \"\(flag)\"")
        }
    }

    private mutating func take(_ text: String) -> Bool {
        guard rest.starts(with: text.unicodeScalars) else { return false }
        rest.removeFirst(text.utf8.count)
        return true
    }

    private mutating func pop() throws -> Unicode.Scalar {
        guard let next = rest.popFirst() else { throw Self.invalid("it ends unexpectedly") }
        return next
    }

    private mutating func skipComments() {
        while true {
            if take("(?#") {
                rest = rest.drop { $0 != ")" }.dropFirst()
            } else if isExpanded, take("#") {
                rest = rest.drop { $0 != "\n" }
            } else if isExpanded, rest.first?.properties.isWhitespace == true {
                rest.removeFirst()
            } else {
                return
            }
        }
    }

    private mutating func choice(depth: Int) throws -> RegexNode {
        guard depth <= Self.depthMax else { throw Self.tooComplex }
        var branches: [RegexNode] = []
        repeat {
            var items: [RegexNode] = []
            skipComments()
            while let next = rest.first, next != "|", next != ")" {
                items.append(try quantified(depth: depth))
                skipComments()
            }
            branches.append(.sequence(items))
        } while take("|")
        return branches.count == 1 ? branches[0] : .choice(branches)
    }

    private mutating func quantified(depth: Int) throws -> RegexNode {
        guard try bounds() == nil else { throw Self.invalid("quantifier operand invalid") }
        let before: Int = weight
        let node: RegexNode = try atom(depth: depth)
        if case .constraint = node { return node }

        skipComments()
        guard let (min, max, isExact) = try bounds() else { return node }
        weight = Swift.min(
            before + (weight - before + 1) * Swift.max(max ?? min, 1), Self.weightMax + 1)
        let preference: RegexNode.Preference = take("?") ? .shortest : .longest
        guard max != 0 else {
            // RE2 would number the remaining groups differently.
            if node.hasGroup { weight = Self.weightMax + 1 }
            return .sequence([])
        }
        return .repetition(node, min: min, max: max, isExact ? nil : preference)
    }

    private mutating func bounds() throws -> (min: Int, max: Int?, isExact: Bool)? {
        if take("*") { return (0, nil, false) }
        if take("+") { return (1, nil, false) }
        if take("?") { return (0, 1, false) }
        guard (rest.dropFirst().first?.value ?? 0) &- 0x30 < 10, take("{") else { return nil }
        let min: Int = number(radix: 10, digits: 1...8) ?? 0
        let isExact: Bool = !take(",")
        let max: Int? = isExact ? min : number(radix: 10, digits: 1...8)
        guard take("}"), min <= max ?? min, max ?? min <= 255 else {
            throw Self.invalid("invalid repetition count(s)")
        }
        return (min, max, isExact)
    }

    private mutating func number(radix: Int, digits: ClosedRange<Int>) -> Int? {
        let values: [Int] = rest.prefix(digits.upperBound).map { Int(String($0), radix: radix) }
            .prefix { $0 != nil }.compactMap { $0 }
        rest.removeFirst(values.count)
        return digits.contains(values.count) ? values.reduce(0) { $0 * radix + $1 } : nil
    }

    private func literal(_ value: UInt32) -> RegexNode {
        .character(RegexSet(ranges: [value...value], ignoresCase: ignoresCase))
    }

    private mutating func atom(depth: Int) throws -> RegexNode {
        if take("[[:<:]]") { return .constraint(.wordStart) }
        if take("[[:>:]]") { return .constraint(.wordEnd) }
        switch try pop() {
        case "^": return .constraint(anchorsLines ? .lineStart : .start)
        case "$": return .constraint(anchorsLines ? .lineEnd : .end)
        case ".":
            return .character(RegexSet(ranges: excludesNewline ? [10...10] : [], isNegated: true))
        case "[": return .character(try bracket())
        case "(":
            if take("?=") || take("?!") || take("?<=") || take("?<!") {
                throw Self.unsupported("lookahead or lookbehind")
            }
            let number: Int? = take("?:") ? nil : groupCount + 1
            groupCount = number ?? groupCount
            let inner: RegexNode = try choice(depth: depth + 1)
            guard take(")") else { throw Self.invalid("parentheses () not balanced") }
            return number.map { .group($0, inner) } ?? inner
        case "\\":
            if let set = shorthand() { return .character(set) }
            guard let kind = rest.first.flatMap({ Self.constraints[$0] }) else {
                return literal(try escaped())
            }
            rest.removeFirst()
            return .constraint(kind)
        case let other: return literal(other.value)
        }
    }

    /// Reads the letter of a class such as `\d`.
    private mutating func shorthand() -> RegexSet? {
        guard let letter = rest.first, let name = Self.shorthands[letter.lowercase] else {
            return nil
        }
        rest.removeFirst()
        var set: RegexSet? = RegexSet.classes[name]
        set?.isNegated = letter != letter.lowercase
        return set
    }

    /// Reads the character after a backslash.
    private mutating func escaped() throws -> UInt32 {
        let letter: Unicode.Scalar = try pop()
        let code: Int?
        switch letter {
        case "c": return try pop().value & 0x1F
        case "u": code = number(radix: 16, digits: 4...4)
        case "U": code = number(radix: 16, digits: 8...8)
        case "x": code = number(radix: 16, digits: 1...12)
        case "0": code = number(radix: 8, digits: 0...2)
        case "1"..."9": throw Self.unsupported("back references")
        case "a"..."z", "A"..."Z": code = Self.controls[letter].map(Int.init)
        default: return letter.value
        }
        guard let code, code <= 0x10FFFF else { throw Self.invalid("invalid escape \\ sequence") }
        return UInt32(code)
    }

    private mutating func bracket() throws -> RegexSet {
        var set = RegexSet(isNegated: take("^"), ignoresCase: ignoresCase)
        if set.isNegated, excludesNewline { set.ranges = [10...10] }
        repeat {
            var low: UInt32?
            if let named = try namedClass() {
                if named.isNegated {
                    set.complements.append(RegexSet(ranges: named.ranges))
                } else {
                    set.ranges += named.ranges

                    set.complements += named.complements
                }
            } else {
                low = try member()
            }
            let high: UInt32? = try takeDash() ? member() : nil
            guard high.map({ low ?? .max <= $0 && !takeDash() }) != false else {
                throw Self.invalid("invalid character range")
            }
            if let low { set.ranges.append(low...(high ?? low)) }
        } while !take("]")
        return set
    }

    private mutating func takeDash() -> Bool { rest.dropFirst().first != "]" && take("-") }

    private mutating func member() throws -> UInt32 {
        if take("[.") || take("[=") { throw Self.unsupported("collating elements") }
        if take("[:") { throw Self.invalid("invalid character range") }
        return try take("\\") ? escaped() : pop().value
    }

    private mutating func namedClass() throws -> RegexSet? {
        if rest.dropFirst().first.flatMap({ Self.shorthands[$0.lowercase] }) != nil, take("\\") {
            return shorthand()
        }
        guard take("[:") else { return nil }
        var name: String = ""
        while !take(":]") { name.unicodeScalars.append(try pop()) }
        guard let set = RegexSet.classes[name] else {
            throw Self.invalid("invalid character class")
        }
        return set
    }
}
