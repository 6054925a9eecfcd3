/// The body of a rule: DuckDB's SQL, with places for the arguments.
struct Template: Sendable {
    enum Piece: Sendable {
        case text(String)
        /// An argument that stands alone between commas or parentheses needs no parentheses of its own.
        case argument(Int, standsAlone: Bool, isInLambda: Bool)
        /// This is the largest of some sums of integers and the scales of arguments.
        case scale([[(sign: Int, term: String)]])
        /// These mark the two ends of an aggregate's arguments.
        case aggregateStart, aggregateEnd
    }

    /// The parts of an aggregate's call other than its arguments.
    struct Clauses {
        var isDistinct: Bool = false
        /// This is `ORDER BY …`, with a leading space.
        var order: String = ""
        /// This has `FILTER` and `OVER`, with a leading space.
        var suffix: String = ""

        var isEmpty: Bool { !isDistinct && order.isEmpty && suffix.isEmpty }
    }

    /// A token of a rule file, and whether white space precedes it.
    typealias Word = (text: String, isSpaced: Bool)

    private(set) var pieces: [Piece] = []
    private(set) var hasAggregate: Bool = false

    /// A longer argument is evaluated once, so that nested calls don't grow exponentially.
    private static let repeatedByteCountMax: Int = 400

    init(_ words: [Word], parameters: [String], isQuery: Bool) {
        var (index, depth): (Int, Int) = (0, 0)
        var (aggregateDepth, lambdaDepth): (Int?, Int?) = (nil, nil)
        var isAggregateNext: Bool = false
        func text(_ distance: Int) -> String {
            words.indices.contains(index + distance) ? words[index + distance].text : ""
        }
        let isEnclosed: Bool = isQuery || Self.isAtom(words)
        if !isEnclosed { append("(") }
        while index < words.count {
            defer { index += 1 }
            let own: String = text(0)
            if words[index].isSpaced, index > 0, text(-1) != "AGGREGATE" { append(" ") }
            if own == "AGGREGATE" {
                (isAggregateNext, hasAggregate) = (true, true)
            } else if own == "SCALE" {
                let end: Int = words[index...].firstIndex { $0.text == ")" } ?? index
                pieces.append(.scale(Self.sums(in: words[index + 2..<end].map(\.text))))
                index = end
            } else if let number = parameters.firstIndex(of: own), text(1) != "(", text(-1) != "." {
                let isAlone: Bool =
                    ["(", ",", "["].contains(text(-1)) && [")", ",", "]", "AS"].contains(text(1))
                pieces.append(
                    .argument(number, standsAlone: isAlone, isInLambda: lambdaDepth != nil))
            } else if own == ")", aggregateDepth == depth {
                pieces.append(.aggregateEnd)
                (aggregateDepth, depth) = (nil, depth - 1)
            } else {
                append(own)
                if own == "lambda" { lambdaDepth = lambdaDepth ?? depth }
                if own == ")", lambdaDepth == depth { lambdaDepth = nil }
                depth += own == "(" ? 1 : own == ")" ? -1 : 0
                if own == "(", isAggregateNext {
                    pieces.append(.aggregateStart)
                    (aggregateDepth, isAggregateNext) = (depth, false)
                }
            }
        }
        if !isEnclosed { append(")") }
    }

    private static func sums(in words: [String]) -> [[(sign: Int, term: String)]] {
        words.split(separator: ",").map { sum in
            sum.indices.filter { sum[$0] != "+" && sum[$0] != "-" }.map {
                ($0 > 0 && words[$0 - 1] == "-" ? -1 : 1, words[$0])
            }
        }
    }

    private mutating func append(_ text: String) {
        guard case .text(let last)? = pieces.last else { return pieces.append(.text(text)) }
        pieces[pieces.count - 1] = .text(last + text)
    }

    /// Whether some words are one token, or one call.
    static func isAtom(_ words: [Word]) -> Bool {
        guard words.count > 2, words[1].text == "(", words[0].text.first?.isLetter == true,
            words[0].text != "NOT"
        else { return words.count == 1 }
        var depth: Int = 0
        return words.dropFirst().firstIndex {
            depth += $0.text == "(" ? 1 : $0.text == ")" ? -1 : 0
            return depth == 0
        } == words.count - 1
    }

    /// Returns the body for the converted arguments of an overload.
    func expanded(for overload: Overload, clauses: Clauses, on cursor: Cursor) -> String {
        let arguments: [[Operand]] = overload.arguments
        var texts: [[(text: String, isAtom: Bool)]] = arguments.map { operands in
            operands.map { (cursor.sql($0), $0.isAtom) }
        }
        var bindings: [String] = []
        if !hasAggregate, !overload.rule.isTable,
            needsBinding(arguments, texts.map { $0.map(\.text) })
        {
            for (number, operands) in arguments.enumerated() {
                for item in operands.indices where !operands[item].isLiteral {
                    let name: String = "v\(bindings.count)"
                    bindings.append("\(name) := \(texts[number][item].text)")
                    texts[number][item] = ("struct_extract(marble_bound, '\(name)')", true)
                }
            }
        }
        var body: String = ""
        for piece in pieces {
            switch piece {
            case .text(let text): body += text
            case .argument(let number, let standsAlone, _):
                body += texts[number].map { $0.isAtom || standsAlone ? $0.text : "(\($0.text))" }
                    .joined(separator: ", ")
            case .scale(let sums):
                let values: [Int] = sums.map {
                    $0.reduce(0) { $0 + $1.sign * overload.term($1.term).scale }
                }
                body += "\(values.max() ?? 0)"
            case .aggregateStart: body += clauses.isDistinct ? "DISTINCT " : ""
            case .aggregateEnd: body += "\(clauses.order))\(clauses.suffix)"
            }
        }
        guard !bindings.isEmpty else { return body }
        return
            "list_extract(list_transform([struct_pack(\(bindings.joined(separator: ", ")))], lambda marble_bound: \(body)), 1)"
    }

    /// Whether the arguments must be evaluated before the body. A lambda can contain no subquery or aggregate.
    private func needsBinding(_ arguments: [[Operand]], _ texts: [[String]]) -> Bool {
        var seen: Set<Int> = []
        for case .argument(let number, _, let isInLambda) in pieces {
            let isRepeated: Bool = !seen.insert(number).inserted
            for (operand, text) in zip(arguments[number], texts[number]) where !operand.isSimple {
                let isCostly: Bool =
                    operand.isVolatile || text.utf8.count > Self.repeatedByteCountMax
                if isInLambda || isRepeated && isCostly { return true }
            }
        }
        return false
    }
}
