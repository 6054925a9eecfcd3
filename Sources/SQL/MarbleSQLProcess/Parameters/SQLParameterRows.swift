internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Runs an `INSERT … VALUES` for many rows of parameters, as statements that repeat its rows. Blocking.
///
/// DuckDB casts each value of such a statement to its column separately, so the results are those of single runs. A statement
/// that fails has no effect, and its rows are then run singly, which reports the error of the first bad row.
final class SQLParameterRows {
    /// What decides which form of its parameters DuckDB's binder accepts for a row.
    private struct Kind: Hashable {
        let type: ArrowType?
        let isNarrow: Bool
        let isString: Bool

        init(_ parameter: SQLParameter) {
            type = parameter.value == .null ? nil : parameter.field.type
            (isNarrow, isString) = (parameter.narrowInteger != nil, parameter.string != nil)
        }
    }

    /// DuckDB searches all parameters of a statement to bind one, and larger statements gain little.
    private static let parameterCountMax: Int = 512
    private static let tokenCountMax: Int = 20_000

    private let insert: SQLValuesInsert
    private let single: SQLStatement
    private let connection: SQLConnection
    private let positions: [String: Int]
    private let runCountMax: Int
    private var combined: (runCount: Int, statement: SQLStatement)?
    /// The rows before this one are run singly. The first always is, which shows the form that it needs.
    private var singleEnd: Int = 1
    /// For the kinds of rows that have run singly.
    private var forms: [[Kind]: SQLParameterForm] = [:]
    /// Whether the binder has rejected the types of some row. The first row of each kind then runs singly.
    private var needsForms: Bool = false

    /// Nil for another kind of statement.
    init?(_ single: SQLStatement, on connection: SQLConnection) {
        let names: [String] = single.parameterNames
        guard !names.isEmpty, let insert = SQLValuesInsert(single.text) else { return nil }
        (self.insert, self.single, self.connection) = (insert, single, connection)
        positions = Dictionary(zip(names.map { $0.lowercased() }, 0...)) { first, _ in first }
        runCountMax = min(
            max(Self.parameterCountMax / names.count, 4), Self.tokenCountMax / insert.tokenCount)
    }

    /// Runs some rows from `start` on, and returns the next one; nil if row `start` must run singly.
    func run(from start: Int, of rows: ArrowRecordBatch) -> Int? {
        guard rows.columns.count == single.parameterCount else { return nil }
        if let (parameters, form) = single.acceptedForm {
            forms[parameters.map(Kind.init)] = form
            needsForms = needsForms || !form.isEmpty
        }
        // The last row runs singly, because the query takes the parameters of its result from it.
        var end: Int = min(start + runCountMax, rows.rowCount - 1)
        guard start >= singleEnd, end - start > 1 else { return nil }
        do throws(FlightError) {
            var values: [SQLValue] = []
            for row in start..<end {
                let parameters: [SQLParameter] = single.parameters(row, of: rows)
                guard let form = needsForms ? forms[parameters.map(Kind.init)] : [] else {
                    end = row
                    break
                }
                values += try single.values(of: parameters, as: form)
            }
            guard end - start > 1 else { return nil }
            guard let statement = try statement(runCount: end - start) else {
                singleEnd = .max
                return nil
            }
            try statement.run(with: values)
            return end
        } catch {
            singleEnd = end
            return nil
        }
    }

    private func statement(runCount: Int) throws(FlightError) -> SQLStatement? {
        if let combined, combined.runCount == runCount { return combined.statement }
        guard let text = insert.text(runCount: runCount, positions: positions) else { return nil }
        let statement = try SQLStatement(text, on: connection)
        combined = (runCount, statement)
        return statement
    }
}
