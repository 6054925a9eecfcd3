/// A rule that accepts the arguments of a call, chosen as PostgreSQL chooses among overloaded functions.
struct Overload {
    let rule: Rule
    /// This has the arguments of each parameter, and is empty for one that gets its default.
    var arguments: [[Operand]]
    /// This is the common type of the polymorphic arguments.
    private(set) var element: ValueType = .unknown
    private var exactCount: Int = 0
    private var preferredCount: Int = 0

    /// Returns the rule with the most exact matches, and then with the most preferred types. Of equal ones, the first wins.
    static func best(of rules: [Rule], for call: Call) -> Overload? {
        var best: Overload?
        for rule in rules {
            guard let own = Overload(rule, for: call) else { continue }
            if best.map({
                ($0.exactCount, $0.preferredCount) < (own.exactCount, own.preferredCount)
            })
                ?? true
            {
                best = own
            }
        }
        return best
    }

    private init?(_ rule: Rule, for call: Call) {
        (self.rule, arguments) = (rule, rule.parameters.map { _ in [] })
        let variadic: Int? = rule.parameters.firstIndex(where: \.isVariadic)
        for (index, operand) in call.arguments.enumerated() {
            let number: Int? =
                if let name = call.argumentNames[index] {
                    rule.parameters.firstIndex { $0.name == name }
                } else { min(index, variadic ?? index) }
            guard let number, number < arguments.count else { return nil }
            arguments[number].append(operand)
        }
        // Beside an operator, a literal is first assumed to have the other operand's type.
        let assumed: ValueType? =
            call.isOperator ? call.arguments.first { !$0.type.is(.unknown) }?.type : nil
        var elements: [ValueType] = []
        for (parameter, operands) in zip(rule.parameters, arguments) {
            guard !operands.isEmpty || parameter.defaultText != nil else { return nil }
            for operand in operands {
                guard parameter.restriction?.admits(operand) != false,
                    accepts(operand.type, as: parameter.accepted, assuming: assumed, &elements)
                else { return nil }
            }
        }
        guard let common = ValueType.common(elements) else { return nil }
        element = common.is(.unknown) ? .text : common
    }

    private mutating func accepts(
        _ type: ValueType, as accepted: Rule.Accepted, assuming assumed: ValueType?,
        _ elements: inout [ValueType]
    ) -> Bool {
        let isUnknown: Bool = type.is(.unknown)
        switch accepted {
        case .type(let wanted):
            if (isUnknown ? assumed ?? type : type).matches(wanted) {
                exactCount += 1
            } else if wanted.isPreferred {
                preferredCount += isUnknown && wanted.is(.text) ? 2 : 1
            }
            return type.converts(to: wanted)
        case .element:
            elements.append(type)
            return true
        case .elements:
            if type.isArray || isUnknown && assumed?.isArray == true { exactCount += 1 }
            elements.append(type.element)
            return type.isArray || isUnknown
        case .outputs: return type.isArray || isUnknown
        case .printable: return !type.isArray
        case .any, .output, .json, .jsonItem, .nullness: return true
        }
    }

    var resultType: ValueType {
        switch rule.result {
        case .element: return element
        case .elements: return element.array
        case .type(var type):
            guard let scale = rule.scale else { return type }
            let terms: [ValueType] = scale.terms.map(term)
            type.scale = terms.map(\.scale).reduce(0, scale.isSum ? (+) : max)
            type.hasFixedScale = scale.isFixed && terms.allSatisfy(\.hasFixedScale)
            return type
        default: return .other
        }
    }

    /// A term of a scale is a number, a `numeric` parameter, or an integer parameter whose argument is the number.
    func term(_ name: String) -> ValueType {
        guard let number = rule.parameters.firstIndex(where: { $0.name == name }),
            let operand = arguments[number].first
        else { return ValueType(.numeric, scale: Int(name) ?? 0) }
        guard rule.parameters[number].accepted == .type(ValueType(.int4)) else {
            return operand.type
        }
        return ValueType(.numeric, scale: min(max(operand.digits.flatMap { Int($0) } ?? 0, 0), 38))
    }
}

extension Rule.Restriction {
    fileprivate func admits(_ operand: Operand) -> Bool {
        switch self {
        case .literal: operand.isLiteral
        case .nested: operand.type.isArray || operand.type.is(.record)
        case .nonzero: operand.digits?.contains { ("1"..."9").contains($0) } == true
        case .natural: operand.digits?.hasPrefix("-") == false
        case .scaleMax(let scale):
            (operand.type.is(.unknown) ? ValueType.openScale : operand.type.scale) <= scale
        case .oneOf(let texts):
            texts.contains(operand.string?.lowercased() ?? operand.digits ?? "\0")
        }
    }
}
