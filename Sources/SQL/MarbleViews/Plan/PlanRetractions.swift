/// How a view can retract its rows although its sources only receive inserts.
extension ViewPlan {
    /// Whether a new row of a source can replace a row of the view.
    ///
    /// - Parameter isRevised: whether that is true of a source.
    package func revisesRows(isRevised: (_ table: String) -> Bool) -> Bool {
        guard freeze?.eventTime?.isFinal != true else { return false }
        var revises: [Bool] = []
        for own in operators {
            var result: Bool = own.inputs.contains { revises[$0] }
            switch own.kind {
            case .source(let table, _): result = isRevised(table)
            case .constant, .clock, .project, .union: break
            case .window(let window): result = result || !window.onlyArranges
            case .aggregate: result = result || usesStates(own) || own.session != nil
            case .join(let join):
                // A filter that waits for the clock is taken to select final rows.
                result =
                    clockBounds(of: join)?.high == nil
                    && (result || join.isOuter || join.asOf != nil)
            }
            revises.append(result)
        }
        return revises.last ?? false
    }

    /// Whether the view can get new rows although some sources only lose rows, and the others don't change.
    package func addsRows(ifShrinking tables: Set<String>) -> Bool {
        var (changes, adds): ([Bool], [Bool]) = ([], [])
        for own in operators {
            var isChanged: Bool = own.inputs.contains { changes[$0] }
            var result: Bool = own.inputs.contains { adds[$0] }
            switch own.kind {
            case .source(let table, _): isChanged = tables.contains(table)
            case .clock: (isChanged, result) = (true, true)
            case .constant, .project, .union: break
            case .aggregate: result = isChanged
            case .window(let window):
                if !window.onlyArranges { result = isChanged }
            case .join(let join):
                result = adds[join.left] || (join.isPlain ? adds[join.right] : changes[join.right])
            }
            changes.append(isChanged)
            adds.append(result)
        }
        return adds[root]
    }

    /// Whether a row of the view can depend on several rows of its sources.
    package var combinesRows: Bool {
        operators.contains { own in
            switch own.kind {
            case .source, .constant, .clock, .project, .union: false
            case .join, .aggregate, .window: true
            }
        }
    }

    /// Whether rows leave a filter as time passes.
    package var dropsAgedRows: Bool {
        operators.contains { own in
            guard case .join(let join) = own.kind else { return false }
            return clockBounds(of: join)?.low != nil
        }
    }

    /// Whether rows enter a filter as time passes.
    package var admitsAgedRows: Bool {
        operators.contains { own in
            guard case .join(let join) = own.kind else { return false }
            return clockBounds(of: join)?.high != nil
        }
    }

    /// Whether it has a use of the clock other than a plain filter. That may drop aged rows too.
    package var usesClockAsValue: Bool {
        operators.contains { own in
            switch own.kind {
            case .project: false
            case .join(let join) where clockBounds(of: join) != nil: false
            default: own.inputs.contains(where: isClock)
            }
        }
    }

    /// Whether an `AgingRun` finds every row that a refresh skips.
    package func findsSkippedRows(agingSources: [String], hasKey: Bool) -> Bool {
        var (ages, agingColumns): ([Bool], Set<Column>) = ([], [])
        // The aggregates of aging rows. A condition on them can hold only between two refreshes.
        var totals: Set<Column> = []
        guard hasKey || agingSources.isEmpty else { return false }
        for own in operators {
            var result: Bool = own.inputs.contains { ages[$0] }
            switch own.kind {
            case .source(let table, _): result = agingSources.contains(table)
            case .constant, .clock, .union: break
            case .project(_, let definitions, let filter):
                if let filter, !totals.isDisjoint(with: filter.columns) { return false }
                for definition in definitions where !totals.isDisjoint(with: definition.sql.columns)
                {
                    if definition.expands { return false }
                    totals.insert(definition.column)
                }
            case .aggregate(_, let keys, _):
                if !hasKey || !totals.isDisjoint(with: keys) { return false }
                if result { totals.formUnion(Set(own.columns).subtracting(keys)) }
            case .window(let window): if !window.onlyArranges, result || !hasKey { return false }
            case .join(let join):
                guard let bounds = clockBounds(of: join) else {
                    // A row's partner can arrive shortly before the row ages out.
                    if result || !hasKey { return false }
                    break
                }
                if totals.contains(bounds.column) { return false }
                // A row can age out of the input before this filter admits it.
                if bounds.high != nil,
                    !hasKey || !agingSources.isEmpty
                        || !agingColumns.isSubset(of: self[join.left].columns)
                {
                    return false
                }
                guard bounds.low != nil else { break }
                agingColumns.insert(bounds.column)
                result = true
            }
            ages.append(result)
        }
        return !usesClockAsValue
    }

    /// False for `DISTINCT`, of which only the keys are read.
    private func usesStates(_ aggregate: Operator) -> Bool {
        let states: Set<Column> = Set(aggregate.columns).subtracting(aggregate.stageKeys ?? [])
        return !states.isDisjoint(with: self[root].columns)
            || operators.contains { own in
                guard case .project(_, let definitions, _) = own.kind else { return false }
                return definitions.contains { !states.isDisjoint(with: $0.sql.columns) }
            }
    }

    func clockBounds(of join: Join) -> Bounds? {
        isClock(join.right) ? join.passedBounds : nil
    }

    /// Whether an operator is the clock, or a projection of it.
    private func isClock(_ node: Node) -> Bool {
        switch self[node].kind {
        case .clock: true
        case .project(let input, _, _): isClock(input)
        default: false
        }
    }
}
