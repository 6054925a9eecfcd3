internal import MarbleQuery

/// Reads the files in `Library`. They are part of the program, so a mistake in them is a failed precondition.
struct RuleReader {
    private typealias Macro = (parameters: [String], body: [Template.Word])

    private var words: ArraySlice<Template.Word> = []
    private var macros: [String: Macro] = [:]
    /// A cast has the name `::` followed by its target.
    private(set) var rules: [String: [Rule]] = [:]

    private static let pseudoTypes: [String: Rule.Accepted] = [
        "any": .any, "element": .element, "element[]": .elements, "printable": .printable,
        "output": .output, "output[]": .outputs, "as_json": .json, "as_json_item": .jsonItem,
        "is_null": .nullness,
    ]

    mutating func read(file text: String) {
        let tokens = Tokens(text)
        precondition(tokens.isWellFormed, "a rule file has balanced quotes and parentheses")
        let all: [Template.Word] = tokens.all.indices.dropLast().map {
            (tokens.written($0), $0 > 0 && tokens[$0 - 1].end < tokens[$0].start)
        }
        for statement in all.split(whereSeparator: { $0.text == ";" }) {
            words = statement
            guard take("FOR") else {
                readStatement()
                continue
            }
            let variable: String = pop()
            expect("IN")
            let (values, rest): ([String], ArraySlice<Template.Word>) = (list { $0.pop() }, words)
            for value in values {
                words = rest.map { ($0.text == variable ? value : $0.text, $0.isSpaced) }[...]
                readStatement()
            }
        }
    }

    private var next: String { words.first?.text ?? "" }

    private mutating func pop() -> String {
        guard let word = words.popFirst() else { fail() }
        return word.text
    }

    private mutating func take(_ text: String) -> Bool {
        guard next == text else { return false }
        words.removeFirst()
        return true
    }

    private mutating func expect(_ text: String) { if !take(text) { fail() } }

    private func fail() -> Never {
        preconditionFailure("invalid rule before: \(words.map(\.text).joined(separator: " "))")
    }

    /// Reads the items up to a closing parenthesis.
    private mutating func list<Item>(_ item: (inout RuleReader) -> Item) -> [Item] {
        var items: [Item] = []
        expect("(")
        while !take(")") {
            if !items.isEmpty { expect(",") }
            items.append(item(&self))
        }
        return items
    }

    private mutating func readStatement() {
        var (names, rule): ([String], Rule) = ([], Rule())
        let kind: String = pop()
        if kind == "MACRO" {
            let (name, parameters): (String, [String]) = (pop(), list { $0.pop() })
            expect("AS")
            return macros[name] = (parameters, expandingMacros(in: words))
        }
        guard ["FUNCTION", "OPERATOR", "CAST"].contains(kind) else { fail() }
        while next != "(" { if !take(",") { names.append(pop()) } }
        rule.parameters = list { $0.parameter() }
        if take("RETURNS") { readResult(of: &rule) }
        if kind == "CAST" {
            guard case .type(let target) = rule.result else { fail() }
            names = ["::" + target.name]
        }
        rule.isVolatile = take("VOLATILE")
        rule.appliesEverywhere = take("EVERYWHERE")
        if take("REFUSED") {
            rule.body = .refused(String(unquoting: Array(pop().utf8)[...]))
        } else if take("AS") {
            rule.body = .template(
                Template(
                    expandingMacros(in: exchange(&words, with: [])),
                    parameters: rule.parameters.map(\.name), isQuery: rule.isTable))
        } else {
            expect("SAME")
        }
        guard words.isEmpty else { fail() }
        for name in names { rules[name, default: []].append(rule) }
    }

    private mutating func parameter() -> Rule.Parameter {
        let isVariadic: Bool = take("VARIADIC")
        var parameter = Rule.Parameter(name: pop(), accepted: accepted(), isVariadic: isVariadic)
        if take("LITERAL") { parameter.restriction = .literal }
        if take("NESTED") { parameter.restriction = .nested }
        if take("NONZERO") { parameter.restriction = .nonzero }
        if take("NATURAL") { parameter.restriction = .natural }
        if take("SCALE") {
            expect("<=")
            guard let scale = Int(pop()) else { fail() }
            parameter.restriction = .scaleMax(scale)
        }
        if take("IN") {
            parameter.restriction = .oneOf(list { String(unquoting: Array($0.pop().utf8)[...]) })
        }
        if take("DEFAULT") { parameter.defaultText = pop() }
        return parameter
    }

    private mutating func accepted() -> Rule.Accepted {
        let name: String = pop()
        let isArray: Bool = take("[") && take("]")
        if let pseudo = Self.pseudoTypes[name + (isArray ? "[]" : "")] { return pseudo }
        guard ValueType.Base(rawValue: name) != nil else { fail() }
        return .type(isArray ? ValueType(named: name).array : ValueType(named: name))
    }

    private mutating func readResult(of rule: inout Rule) {
        if take("TABLE") {
            rule.shape = .table(
                list {
                    let name: String = $0.pop()
                    guard case .type(let type) = $0.accepted() else { $0.fail() }
                    return (name == "_" ? nil : name, type)
                })
            return
        }
        if take("SETOF") { rule.shape = .set }
        rule.result = accepted()
        if take("NAMED") { rule.columnName = pop() }
        guard take("(") else { return }
        var scale = Rule.Scale(isFixed: !take("~"))
        while !take(")") {
            if take("+") { scale.isSum = true } else if !take(",") { scale.terms.append(pop()) }
        }
        rule.scale = scale
    }

    private func expandingMacros(in source: ArraySlice<Template.Word>) -> [Template.Word] {
        var (rest, result): (ArraySlice<Template.Word>, [Template.Word]) = (source, [])
        func append(_ words: [Template.Word], isSpaced: Bool, to result: inout [Template.Word]) {
            var words: [Template.Word] = words
            words[0].isSpaced = false
            if !Template.isAtom(words) { words = [("(", false)] + words + [(")", false)] }
            words[0].isSpaced = isSpaced
            result += words
        }
        while let word = rest.popFirst() {
            guard let macro = macros[word.text], rest.first?.text == "(" else {
                result.append(word)
                continue
            }
            var (arguments, depth): ([[Template.Word]], Int) = ([[]], 1)
            rest.removeFirst()
            while let inner = rest.popFirst() {
                depth +=
                    ["(", "["].contains(inner.text) ? 1 : [")", "]"].contains(inner.text) ? -1 : 0
                if depth == 0 { break }
                if depth == 1, inner.text == "," {
                    arguments.append([])
                } else {
                    arguments[arguments.count - 1].append(inner)
                }
            }
            var body: [Template.Word] = []
            for own in macro.body {
                guard let number = macro.parameters.firstIndex(of: own.text) else {
                    body.append(own)
                    continue
                }
                append(
                    expandingMacros(in: arguments[number][...]), isSpaced: own.isSpaced, to: &body)
            }
            append(body, isSpaced: word.isSpaced, to: &result)
        }
        return result
    }
}
