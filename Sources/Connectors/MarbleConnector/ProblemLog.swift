/// Decides which changes of a source's problems the command prints.
enum ProblemLog {
    private struct Subject: Hashable {
        let kind: ConnectorStatus.Problem.Kind
        let table: String?

        init(_ problem: ConnectorStatus.Problem) { (kind, table) = (problem.kind, problem.table) }
    }

    /// A line for each problem that has ended, and then for each that is new or has another cause.
    static func lines(from old: [ConnectorStatus.Problem], to new: [ConnectorStatus.Problem])
        -> [String]
    {
        guard old != new else { return [] }
        var (known, remaining) = (Set(old), Set(new.map(Subject.init)))
        let earlier = Set(old.map(Subject.init))
        let ended = old.filter { remaining.insert(Subject($0)).inserted }
        // The reason for rejections can differ with every message.
        let begun = new.filter {
            known.insert($0).inserted && !($0.kind == .rejecting && earlier.contains(Subject($0)))
        }
        return ended.map { "resolved: \($0.heading)" } + begun.map(\.line)
    }
}
