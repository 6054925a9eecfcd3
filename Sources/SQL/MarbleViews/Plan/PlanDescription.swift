/// Describes the work of a plan's refreshes to users.
package struct PlanDescription {
    private let plan: ViewPlan

    private var access: PlanAccess { PlanAccess(plan) }

    package init(_ plan: ViewPlan) { self.plan = plan }

    /// The kinds of operators that store or look up rows.
    package var strategy: String {
        let names = plan.operators.compactMap { method(of: $0)?.name }.distinct
        return names.isEmpty ? "projection" : names.list
    }

    /// A paragraph for each source, join and stage.
    package var text: String {
        var lines = plan.sources.sorted { $0.key < $1.key }.map {
            "Source \($0.quotedName): reads the changes of "
                + ($1.isEmpty ? "its row count" : $1.map(\.quotedName).list)
        }
        let deferred = plan.deferredOperators
        for node in plan.operators.indices {
            guard let (name, own) = method(of: plan[node]) else { continue }
            let text =
                deferred.contains(node) ? "runs once per window, on the groups that close" : own
            lines.append(
                (plan.stages.firstIndex(of: node).map { "Stage \($0 + 1)" } ?? "Step")
                    + ", \(name): \(text)")
            lines += access.reads(of: node).map { "  " + Self.text(of: $0) }.distinct
        }
        let result =
            plan.freeze?.eventTime?.isFinal == true
            ? "emits the windows that the watermark closes, and frees their state"
            : "filters and projects the changed rows"
        return (lines + ["Result: \(result)"]).joined(separator: "\n")
    }

    static func name(of table: PlanAccess.Table) -> String {
        switch table {
        case .source(let name): name.quotedName
        case .stage(let number): "stage \(number + 1)"
        }
    }

    private static func text(of read: PlanAccess.Read) -> String {
        let table = name(of: read.table)
        let ranges = read.range.map { $0.isColumn ? "ranges" : "ranges of \($0.quotedName)" }
        guard !read.columns.isEmpty, read.needsIndex else {
            return ranges.map { "Reads \(table) by \($0)" } ?? "Scans all of \(table)"
        }
        return "Looks up \(table) by "
            + (read.columns[0].isColumn ? "an index" : read.columns.map(\.quotedName).list)
            + (ranges.map { " and \($0)" } ?? "")
            + (read.lacksKey ? ", and then filters by a computed key" : "")
    }

    private func method(of own: Operator) -> (name: String, text: String)? {
        switch own.kind {
        case .join(let join): return Self.method(of: join)
        case .aggregate(_, _, let states):
            if own.session != nil {
                return (
                    "sessions",
                    states.areRecomputed
                        ? "recomputes each session that changes"
                        : "merges new rows into the stored sessions, and recomputes a session that loses a row"
                )
            }
            guard !states.areRecomputed else {
                return ("group recomputation", "recomputes each group that changes")
            }
            let causes = states.losses
            return (
                "aggregate",
                "merges the changes into the stored groups"
                    + (causes.isEmpty
                        ? ""
                        : ", and recomputes a group that loses " + causes.joined(separator: " or "))
            )
        case .window(let window): return Self.method(of: window)
        default: return nil
        }
    }

    private static func method(of join: Join) -> (name: String, text: String) {
        if join.checksThreshold {
            return ("dynamic filter", "checks its value, and reads old rows only while that fails")
        }
        if join.threshold != nil {
            return (
                "dynamic filter",
                "compares the changed rows, and those between the old and the new value"
            )
        }
        if join.asOf != nil {
            return (
                "asof join",
                "finds the nearest match of each changed left row, and the left rows from a changed right row to the next"
            )
        }
        let text = "joins the changes of each side with the matching rows of the other"
        guard join.isOuter else { return ("join", text) }
        return (
            "outer join",
            text + (join.counts == nil ? ", and reads all matches of each affected row" : "")
        )
    }

    private static func method(of window: Window) -> (name: String, text: String) {
        if let limit = window.limit {
            return (
                "top-n",
                "ranks new rows with the stored top \(limit), and recomputes a partition that loses one of those"
            )
        }
        guard !window.isArrangement else { return ("arrangement", "stores its input for lookups") }
        guard let reach = window.reach else {
            return ("window", "recomputes each partition that changes")
        }
        return (
            "window",
            reach.carries.isEmpty
                ? "recomputes the rows whose frame has a change, and their peers"
                : "recomputes each partition from its first change onward"
        )
    }
}
