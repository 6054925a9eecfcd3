/// Derives the columns that identify a view's rows from its plan. It can miss a key, but never returns a wrong one.
package struct KeyDerivation {
    private let plan: ViewPlan
    private let sourceKeys: [String: [String]]
    /// By operator.
    private var known: [Uniqueness] = []

    init(_ plan: ViewPlan, sourceKeys: [String: [String]]) {
        (self.plan, self.sourceKeys) = (plan, sourceKeys)
        for own in plan.operators { known.append(uniqueness(of: own).restricted(to: own.columns)) }
    }

    /// Whether no two rows of an operator agree in some columns.
    func isUnique(_ node: Node, by columns: [Column]) -> Bool {
        !known[node].restricted(to: columns).keys.isEmpty
    }

    /// The ascending positions of the key's columns: none if the view has at most one row, and nil if it has no key.
    ///
    /// - Parameter sourceKeys: by table, for the sources that have a key.
    package static func key(of plan: ViewPlan, sourceKeys: [String: [String]]) -> [Int]? {
        // Frozen buckets show earlier states of the source, so its key can recur. A window shows one state of its sources.
        let keepsKeys = plan.freeze.map { $0.eventTime != nil && $0.hasOutput } ?? true
        let derivation = KeyDerivation(plan, sourceKeys: keepsKeys ? sourceKeys : [:])
        guard let key = derivation.known.last?.keys.first else { return nil }
        let columns = plan[plan.root].columns
        return columns.indices.filter {
            key.contains(columns[$0]) || $0 == plan.freeze?.outputPosition
        }
    }

    private func uniqueness(of own: Operator) -> Uniqueness {
        switch own.kind {
        case .source(let table, let names):
            guard let key = sourceKeys[table] else { return Uniqueness() }
            let columns = key.compactMap { name in
                own.columns.first { names[$0]?.utf8.elementsEqual(name.utf8) == true }
            }
            return Uniqueness(keys: columns.count == key.count ? [Set(columns)] : [])
        case .clock: return Uniqueness(keys: [[]])
        case .constant(let sql): return Uniqueness(keys: sql == Operator.singleRow ? [[]] : [])
        case .project(let input, let definitions, let filter):
            return projecting(input, definitions, filter: filter)
        case .union(let inputs):
            return uniting(inputs.map { known[$0].restricted(to: own.columns) }, own.columns)
        case .join(let join) where join.asOf != nil || join.threshold != nil:
            return known[join.left]
        case .join(let join): return joining(join)
        case .aggregate(let input, let keys, _):
            var result = known[input].restricted(to: keys)
            if let session = own.session {
                result.keys += [session.start, session.end].map { Set(keys + [$0]) }

                return result
            }
            result.keys.append(Set(keys))
            return result
        case .window(let window): return numbering(window)
        }
    }

    private func projecting(_ input: Node, _ definitions: [Definition], filter: String?)
        -> Uniqueness
    {
        var result = known[input]
        for words in filter?.conjunctWords ?? [] where words.count == 3 && words[1] == "=" {
            for (column, value) in [(words[0], words[2]), (words[2], words[0])] {
                if let literal = literal(value, for: column) { result.constants[column] = literal }
            }
        }
        let defined = definitions.byColumn
        let passed = plan[input].columns.filter { defined[$0] == nil }
        result = result.restricted(to: passed)
        if definitions.contains(where: \.expands) { result.keys = [] }
        for definition in definitions {
            // The start and the end of a window determine each other.
            if let operand = definition.sql.shiftedColumn, passed.contains(operand),
                plan.type(of: operand) == plan.type(of: definition.column)
            {
                result.equate(operand, definition.column)
            }
            guard let operand = definition.sql.castOperand else { continue }
            if passed.contains(operand), plan.isExact(operand, definition.column) {
                result.equate(operand, definition.column)
            } else {
                result.constants[definition.column] = literal(operand, for: definition.column)
            }
        }
        return result
    }

    /// A union has a key if all branches have one, and constants distinguish each pair of branches.
    private func uniting(_ branches: [Uniqueness], _ columns: [Column]) -> Uniqueness {
        var key: Set<Column> = []
        for (position, branch) in branches.enumerated() {
            guard let own = branch.keys.first else { return Uniqueness() }
            key.formUnion(own)
            for other in branches[..<position] {
                let tag = columns.first {
                    Set([branch.constants[$0], other.constants[$0]].compactMap(\.self)).count == 2
                }
                guard let tag else { return Uniqueness() }
                key.insert(tag)
            }
        }
        return Uniqueness(keys: [key])
    }

    private func joining(_ join: Join) -> Uniqueness {
        /// A row of one side determines the joined columns of the other side.
        func keys(_ one: Uniqueness, _ other: Uniqueness, joined: [Column]) -> [Set<Column>] {
            let determined = joined.flatMap(other.equals(of:))
            return one.keys.flatMap { key in
                other.keys.map { key.union($0.subtracting(determined)) }
            }
        }
        let (left, right) = (known[join.left], known[join.right])
        let pairs = join.keys.filter { plan.isExact($0.left, $0.right) }
        var result = Uniqueness(
            keys: keys(left, right, joined: pairs.map(\.right)),
            equalities: left.equalities + right.equalities, constants: left.constants)
        guard !join.isOuter else { return result }
        result.keys += keys(right, left, joined: pairs.map(\.left))
        result.constants.merge(right.constants) { first, _ in first }
        for pair in pairs { result.equate(pair.left, pair.right) }
        return result
    }

    private func numbering(_ window: Window) -> Uniqueness {
        var result = known[window.input]
        for definition in window.definitions
        where definition.sql.lowercased().hasPrefix("row_number() over") {
            if window.limit == 1 {
                // With this key, a new first row updates the previous one.
                result.keys.insert(Set(window.keys), at: 0)
            } else {
                result.keys.append(Set(window.keys + [definition.column]))
            }
        }
        return result
    }

    /// The only spelling of an integer or a string that a column holds without a conversion.
    private func literal(_ word: String, for column: Column) -> String? {
        let type = plan.type(of: column)
        if type == "VARCHAR" { return word.utf8.first == UInt8(ascii: "'") ? word : nil }
        return plan.isInteger(column) ? Int(word).map { String($0) } : nil
    }
}
