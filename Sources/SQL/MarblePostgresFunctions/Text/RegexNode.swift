/// A part of a regular expression.
indirect enum RegexNode {
    enum Constraint { case start, end, lineStart, lineEnd, wordStart, wordEnd, boundary, interior }

    /// This decides among the matches that begin at the same place.
    enum Preference { case longest, shortest }

    case character(RegexSet)
    case constraint(Constraint)
    case sequence([RegexNode])
    case choice([RegexNode])
    case group(Int, RegexNode)
    case repetition(RegexNode, min: Int, max: Int?, Preference?)

    var children: [RegexNode] {
        switch self {
        case .character, .constraint: []
        case .sequence(let nodes), .choice(let nodes): nodes
        case .group(_, let node), .repetition(let node, _, _, _): [node]
        }
    }

    var preference: Preference? {
        if case .choice = self { return .longest }
        if case .repetition(_, _, _, let own?) = self { return own }
        for child in children { if let own = child.preference { return own } }
        return nil
    }

    var hasGroup: Bool {
        if case .group = self { true } else { children.contains(where: \.hasGroup) }
    }

    var hasConstraint: Bool {
        if case .constraint = self { true } else { children.contains(where: \.hasConstraint) }
    }

    var hasEmptyGroup: Bool {
        if case .group = self { mayBeEmpty } else { children.contains(where: \.hasEmptyGroup) }
    }

    /// Whether RE2 selects the same match and groups. It prefers the first alternative to the longest one.
    var isPlain: Bool {
        switch self {
        case .repetition(.character, _, _, let preference): preference != .shortest
        case .repetition, .choice: false
        default: children.allSatisfy(\.isPlain)
        }
    }

    /// If this is false, the node has no empty match.
    var mayBeEmpty: Bool {
        switch self {
        case .character: false
        case .choice, .repetition(_, 0, _, _): true
        default: children.allSatisfy(\.mayBeEmpty)
        }
    }

    /// This is nil if RE2 has no equivalent. Its word boundaries consider only ASCII, and it limits repetitions.
    var re2: String? {
        let parts: [String] = children.compactMap(\.re2)
        guard parts.count == children.count else { return nil }
        switch self {
        case .character(let set): return set.re2
        case .constraint(let kind):
            return [.start: "^", .end: "$", .lineStart: "(?m:^)", .lineEnd: "(?m:$)"][kind]
        case .sequence: return parts.joined()
        case .choice: return "(?:\(parts.joined(separator: "|")))"
        case .group: return "(\(parts[0]))"
        case .repetition(_, let min, let max, _):
            return "(?:\(parts[0])){\(min),\(max.map(String.init) ?? "")}"
        }
    }
}

/// The characters that a literal, a class or a bracket expression matches.
struct RegexSet: Sendable {
    var ranges: [ClosedRange<UInt32>] = []

    /// The set also has every character that one of these lacks, as for `[\W]`.
    var complements: [RegexSet] = []
    var isNegated: Bool = false
    var ignoresCase: Bool = false

    private static let letters: [ClosedRange<UInt32>] = [0x41...0x5A, 0x61...0x7A]
    static let word: RegexSet = RegexSet(ranges: [0x30...0x39, 0x5F...0x5F] + letters)
    /// These are the classes of the locale C, which a node reports as its own.
    static let classes: [String: RegexSet] = [
        "word": word, "alpha": RegexSet(ranges: letters), "upper": RegexSet(ranges: [0x41...0x5A]),
        "lower": RegexSet(ranges: [0x61...0x7A]), "digit": RegexSet(ranges: [0x30...0x39]),
        "alnum": RegexSet(ranges: [0x30...0x39] + letters),
        "xdigit": RegexSet(ranges: [0x30...0x39, 0x41...0x46, 0x61...0x66]),
        "ascii": RegexSet(ranges: [0...0x7F]), "blank": RegexSet(ranges: [9...9, 0x20...0x20]),
        "cntrl": RegexSet(ranges: [0...0x1F, 0x7F...0x9F]),
        "space": RegexSet(ranges: [9...13, 0x20...0x20]),
        "print": RegexSet(ranges: [0x20...0x7E]), "graph": RegexSet(ranges: [0x21...0x7E]),
        "punct": RegexSet(ranges: [0x21...0x2F, 0x3A...0x40, 0x5B...0x60, 0x7B...0x7E]),
    ]

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        (lists(scalar) || ignoresCase && (lists(scalar.lowercase) || lists(scalar.uppercase)))
            != isNegated
    }

    private func lists(_ scalar: Unicode.Scalar) -> Bool {
        ranges.contains { $0.contains(scalar.value) }
            || complements.contains { !$0.contains(scalar) }
    }

    var re2: String? {
        guard complements.isEmpty else { return nil }
        let items: [String] =
            ranges.map {
                "\\x{\(String($0.lowerBound, radix: 16))}-\\x{\(String($0.upperBound, radix: 16))}"
            }

        return items.isEmpty ? "(?s:.)" : "[\(isNegated ? "^" : "")\(items.joined())]"
    }
}

extension Unicode.Scalar {
    /// These two keep a character whose other case has several characters.
    var lowercase: Unicode.Scalar {
        guard !isASCII else { return value &- 0x41 < 26 ? Self(UInt8(value + 32)) : self }
        return properties.lowercaseMapping.unicodeScalars.first ?? self
    }

    var uppercase: Unicode.Scalar {
        guard !isASCII else { return value &- 0x61 < 26 ? Self(UInt8(value - 32)) : self }
        let mapped: String.UnicodeScalarView = properties.uppercaseMapping.unicodeScalars
        return mapped.count == 1 ? mapped.first ?? self : self
    }
}
