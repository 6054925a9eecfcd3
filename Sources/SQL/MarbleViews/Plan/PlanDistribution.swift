/// Finds the operators of a plan that each shard can compute from its own rows (`docs/internals/view-distribution.md`).
package struct PlanDistribution {
    /// How a partitioned table assigns its rows to shards.
    package struct Hash: Sendable, Equatable {
        /// In the order in which they are hashed; empty if a row can be in any shard.
        package var columns: [String]
        package var keepsBlocks: Bool

        package init(columns: [String], keepsBlocks: Bool) {
            (self.columns, self.keepsBlocks) = (columns, keepsBlocks)
        }
    }

    /// What the hash of an operator's rows is computed from.
    private struct Key {
        /// For each hashed column of the source, the operator's columns that equal it.
        var parts: [Set<Column>]
        var keepsBlocks: Bool

        /// Nil unless each part remains among the columns.
        func restricted(to columns: [Column]) -> Key? {
            let kept = parts.map { $0.intersection(columns) }
            return kept.isEmpty || kept.contains([])
                ? nil : Key(parts: kept, keepsBlocks: keepsBlocks)
        }

        /// The first of some columns for each part.
        func columns(among columns: [Column]) -> [Column] {
            parts.compactMap { columns.first(where: $0.contains) }
        }

        func matches(_ columns: [Column], keepsBlocks: Bool) -> Bool {
            keepsBlocks == self.keepsBlocks && columns.count == parts.count
                && zip(parts, columns).allSatisfy { $0.contains($1) }
        }
    }

    private enum Spread {
        /// It reads only ordinary tables, and has no stage, so every node can compute all of its rows.
        case replicated
        /// Its rows are the union of those that the shards compute. The key is nil if the columns no longer show a row's shard.
        case divided(Key?)
        /// Its rows depend on several shards at once.
        case gathered

        var isDivided: Bool { if case .divided = self { true } else { false } }
        var isGathered: Bool { if case .gathered = self { true } else { false } }
        var key: Key? { if case .divided(let key) = self { key } else { nil } }
    }

    /// A primary key has at most 16 columns, and a stage needs two for itself.
    private static let stageHashColumnCountMax: Int = 14

    private let plan: ViewPlan
    private let sources: [String: Hash]
    /// By operator.
    private var spreads: [Spread] = []

    /// - Parameter sources: by name, for those that are partitioned.
    package init(_ plan: ViewPlan, sources: [String: Hash]) {
        (self.plan, self.sources) = (plan, sources)
        for own in plan.operators { spreads.append(spread(of: own)) }
    }

    // MARK: Layout

    /// Whether each shard can compute its part of the view and of all stages, provided that those are hashed like the sources.
    package var isCopartitioned: Bool {
        plan.freeze == nil && spreads[plan.root].key != nil
            && !spreads.contains(where: \.isGathered)
    }

    /// The positions of the view's columns that put its rows into the shards of their source rows; nil unless it `isCopartitioned`.
    package var viewHash: (positions: [Int], keepsBlocks: Bool)? {
        guard isCopartitioned, let key = spreads[plan.root].key else { return nil }
        let columns = plan[plan.root].columns
        return (key.columns(among: columns).compactMap(columns.firstIndex(of:)), key.keepsBlocks)
    }

    /// For each stage, the columns that do the same for it. They are among its keys.
    package var stageHashes: [[String]] {
        plan.stages.map { spreads[$0].key?.columns(among: plan[$0].stageKeys ?? []) ?? [] }
    }

    /// Whether the view's tables are hashed so that each shard can refresh its part of them.
    ///
    /// - Parameters:
    ///   - view: the positions of the view's hashed columns.
    ///   - stages: nil for one that isn't partitioned.
    package func isColocated(view: [Int], keepsBlocks: Bool, stages: [Hash?]) -> Bool {
        let columns = plan[plan.root].columns
        return isCopartitioned
            && spreads[plan.root].key?.matches(view.map { columns[$0] }, keepsBlocks: keepsBlocks)
                == true
            && zip(plan.stages, stages).allSatisfy { node, hash in
                hash.flatMap { spreads[node].key?.matches($0.columns, keepsBlocks: $0.keepsBlocks) }
                    == true
            }
    }

    // MARK: Partial results

    /// The operator whose change the shards can compute in parts, which one node then combines: an aggregate whose states can be
    /// merged, or the last operator of a plan without stages. All partitioned sources lead only to it.
    package var boundary: Int? {
        guard plan.freeze == nil else { return nil }
        let first = plan.operators.indices.first { node in
            guard case .aggregate(let input, _, let states) = plan[node].kind else { return false }
            return !states.areRecomputed && spreads[input].isDivided
        }
        guard let node = first ?? (spreads[plan.root].isDivided ? plan.root : nil) else {
            return nil
        }
        let below = plan.upstream(of: node)
        guard below.allSatisfy({ plan[$0].stageKeys == nil }),
            first != nil || plan[node].stageKeys == nil
        else { return nil }
        let isClosed = plan.operators.indices.allSatisfy { other in
            if other == node || below.contains(other) { return true }
            if case .source = plan[other].kind { return !spreads[other].isDivided }
            return !plan[other].dependencies.contains {
                below.contains($0) && spreads[$0].isDivided
            }
        }
        return isClosed ? node : nil
    }

    /// The operators before the `boundary` whose changes only the shards compute.
    package var dividedInputs: [Int] {
        (boundary.map(plan.upstream(of:)) ?? []).filter { spreads[$0].isDivided }.sorted()
    }

    // MARK: Operators

    private func spread(of own: Operator) -> Spread {
        if own.dependencies.contains(where: { spreads[$0].isGathered }) { return .gathered }
        switch own.kind {
        case .source(let table, let names):
            guard let hash = sources[table] else { return .replicated }
            let parts = hash.columns.map { name in
                Set(own.columns.filter { names[$0]?.utf8.elementsEqual(name.utf8) == true })
            }
            return .divided(
                Key(parts: parts, keepsBlocks: hash.keepsBlocks).restricted(to: own.columns))
        case .constant: return .replicated
        case .clock: return .gathered
        case .project(let input, let definitions, _):
            guard var key = spreads[input].key else { return spreads[input] }
            key.parts = key.parts.map { copies(of: $0, by: definitions) }
            return .divided(key.restricted(to: own.columns))
        case .union(let inputs): return uniting(inputs.map { spreads[$0] }, columns: own.columns)
        case .join(let join): return joining(join, columns: own.columns)
        case .window(let window) where window.reach != nil: return .gathered
        case .aggregate where own.session != nil: return .gathered
        case .aggregate, .window:
            // A stage's primary key has further columns, so it is never hashed like a whole key.
            guard let key = spreads[own.inputs[0]].key, !key.keepsBlocks,
                key.parts.count <= Self.stageHashColumnCountMax,
                let grouped = key.restricted(
                    to: (own.stageKeys ?? []).filter(own.columns.contains)),
                Set(grouped.columns(among: own.columns)).count == key.parts.count
            else { return .gathered }
            return .divided(grouped)
        }
    }

    private func copies(of columns: Set<Column>, by definitions: [Definition]) -> Set<Column> {
        var copies = columns.subtracting(definitions.map(\.column))
        for definition in definitions {
            if let operand = definition.sql.castOperand, columns.contains(operand),
                plan.type(of: operand) == plan.type(of: definition.column)
            {
                copies.insert(definition.column)
            }
        }
        return copies
    }

    private func uniting(_ branches: [Spread], columns: [Column]) -> Spread {
        guard branches.contains(where: \.isDivided) else { return .replicated }
        // Each shard would add the rows of a replicated branch.
        guard branches.allSatisfy(\.isDivided) else { return .gathered }
        guard var key = branches[0].key else { return .divided(nil) }
        for branch in branches.dropFirst() {
            guard let other = branch.key, other.keepsBlocks == key.keepsBlocks,
                other.parts.count == key.parts.count
            else { return .divided(nil) }
            key.parts = zip(key.parts, other.parts).map { $0.intersection($1) }
        }
        return .divided(key.restricted(to: columns))
    }

    private func joining(_ join: Join, columns: [Column]) -> Spread {
        let (left, right) = (spreads[join.left], spreads[join.right])
        guard left.isDivided || right.isDivided else { return .replicated }
        guard right.isDivided else { return .divided(left.key?.restricted(to: columns)) }
        // Only all shards together show that a left row has no match.
        guard left.isDivided else {
            return join.isPlain ? .divided(right.key?.restricted(to: columns)) : .gathered
        }
        guard var key = left.key, let other = right.key, key.keepsBlocks == other.keepsBlocks,
            key.parts.count == other.parts.count, join.threshold == nil
        else { return .gathered }
        for (position, part) in other.parts.enumerated() {
            let isJoined = join.keys.contains {
                key.parts[position].contains($0.left) && part.contains($0.right)
                    && plan.type(of: $0.left) == plan.type(of: $0.right)
            }
            guard isJoined else { return .gathered }
            if join.isPlain { key.parts[position].formUnion(part) }
        }
        return .divided(key.restricted(to: columns))
    }
}

extension ViewPlan {
    /// The operators on which one depends, at any depth.
    func upstream(of node: Node) -> Set<Node> {
        var reached = Set(self[node].dependencies)
        for other in (0..<node).reversed() where reached.contains(other) {
            reached.formUnion(self[other].dependencies)
        }
        return reached
    }
}
