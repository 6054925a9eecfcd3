internal import MarbleConnector
internal import MarbleSink

/// Runs changes in a way that the target's constraints accept, or finds the row that they reject.
///
/// A failed attempt returns to the last savepoint, so a target that links its rows has all changes of a transaction in one call.
struct ChangeRunner {
    /// Changes that can also be tried in parts.
    struct Work {
        let count: Int
        /// Applies some of the changes, with updates as reinsertions or not, and returns the growth of the table.
        let apply: (Range<Int>, _ reinserts: Bool) async throws -> Int
        /// Begins an error about one of them.
        let name: (Int) async throws -> String
    }

    let rules: TargetRules
    let connection: PostgresConnection
    /// Otherwise the caller can resolve a conflict with smaller transactions.
    let isOneCommit: Bool

    static let savepoint: String = "SAVEPOINT marble"
    private static let rollback: String = "ROLLBACK TO marble"
    private static let keep: String = "RELEASE marble; SAVEPOINT marble"

    /// Returns the growth of the table.
    ///
    /// - Parameter mayReorder: whether attempts with a few rows are cheap.
    func run(_ work: Work, mayReorder: Bool) async throws -> Int {
        var (failure, reinserts): (PostgresError, Bool)
        switch try await attempt(work, 0..<work.count, reinserts: false) {
        case .success(let growth): return growth
        case .failure(let error): (failure, reinserts) = (error, false)
        }
        guard rules.linksRows else {
            throw try await rejection(of: work, failure, reinserts: false)
        }
        // PostgreSQL checks a unique key after each row. Triggers would notice a reinsertion, so they get single commits first.
        if failure.isDuplicate, rules.allowsReinsertion, isOneCommit || !rules.hasTriggers {
            switch try await attempt(work, 0..<work.count, reinserts: true) {
            case .success(let growth): return growth
            case .failure(let error): (failure, reinserts) = (error, true)
            }
        } else if failure.isDuplicate, isOneCommit, mayReorder {
            return try await reorder(work)
        }
        guard isOneCommit || !failure.isDuplicate && !failure.isDangling else {
            throw SinkConflict(ConnectorError(failure.description), awaitsOtherWriter: false)
        }
        throw try await rejection(of: work, failure, reinserts: reinserts)
    }

    /// The error for work that has just failed outside of `run`.
    func rejection(of work: Work, after failure: PostgresError) async throws -> any Error {
        try await connection.run(Self.rollback)
        return try await rejection(of: work, failure, reinserts: false)
    }

    private func attempt(_ work: Work, _ range: Range<Int>, reinserts: Bool) async throws
        -> Result<Int, PostgresError>
    {
        do { return .success(try await work.apply(range, reinserts)) } catch let error
            as PostgresError
            where error.concernsRow
        {
            try await connection.run(Self.rollback)
            return .failure(error)
        }
    }

    /// Applies whichever rows succeed, until none is left. Each round goes in the other direction, which resolves a shift of values.
    private func reorder(_ work: Work) async throws -> Int {
        var (waiting, growth, isForward): ([Range<Int>], Int, Bool) = ([0..<work.count], 0, true)
        while true {
            var (blocked, hasAdvanced): ([(row: Int, error: PostgresError)], Bool) = ([], false)
            while let range = waiting.popLast() {
                switch try await attempt(work, range, reinserts: false) {
                case .success(let count):
                    try await connection.run(Self.keep)
                    (growth, hasAdvanced) = (growth + count, true)
                case .failure(let error) where range.count == 1:
                    blocked.append((range.lowerBound, error))
                case .failure:
                    let (left, right) = Self.halves(of: range)
                    waiting += isForward ? [right, left] : [left, right]
                }
            }
            guard let (row, error) = blocked.first else { return growth }
            guard hasAdvanced else { throw rejection(of: try await work.name(row), error) }
            (waiting, isForward) = (blocked.map { $0.row..<$0.row + 1 }, !isForward)
        }
    }

    /// Searches for one row that causes the same error.
    private func rejection(of work: Work, _ failure: PostgresError, reinserts: Bool) async throws
        -> any Error
    {
        // The rows of a successful attempt remain, because a duplicate needs two rows.
        func repeats(_ range: Range<Int>) async throws -> Bool {
            let result = try? await attempt(work, range, reinserts: reinserts)
            if case .failure(let error) = result { return error.description == failure.description }
            try await connection.run(result == nil ? Self.rollback : Self.keep)
            return false
        }
        var range = 0..<work.count
        while range.count > 1 {
            let (left, right) = Self.halves(of: range)
            range = try await repeats(left) ? left : right
        }
        let isFound = work.count == 1 ? true : try await repeats(range)
        return rejection(
            of: isFound ? try await work.name(range.lowerBound) : "a row was rejected", failure)
    }

    private func rejection(of row: String, _ error: PostgresError) -> any Error {
        let text = "\(row): \(error)" + (error.context.map { " (\($0))" } ?? "")
        guard error.isDangling, error.constraint.map(rules.externalKeys.contains) == true else {
            let remedy =
                error.isDuplicate && !rules.allowsReinsertion
                ? "; if rows exchange or shift their values, make the constraint DEFERRABLE, and otherwise change the target"
                : SinkPlan.rowRemedy
            return ConnectorError(text + remedy)
        }
        return SinkConflict(
            ConnectorError(
                "\(text); the sink can continue once the other table has changed; if it never will, \(SinkPlan.remedy)"
            ),
            awaitsOtherWriter: true)
    }

    private static func halves(of range: Range<Int>) -> (Range<Int>, Range<Int>) {
        let middle = range.lowerBound + range.count / 2
        return (range.lowerBound..<middle, middle..<range.upperBound)
    }
}
