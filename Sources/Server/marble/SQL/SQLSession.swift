import Foundation
import MarbleArrow
import MarbleClient
import MarbleFlight
import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Statements that come one after the other: remembers their transaction, from BEGIN to COMMIT or ROLLBACK.
final class SQLSession {
    private let client: FlightClient
    private let format: SQLCommand.Format
    private let guardsFormulas: Bool
    private(set) var transaction: String?
    /// Shows a person how long a statement takes, until there is a result.
    private var clock: StatementClock?

    init(_ client: FlightClient, format: SQLCommand.Format, guardsFormulas: Bool) {
        self.guardsFormulas = guardsFormulas
        self.client = client
        self.format = format
    }

    /// Runs a statement, and prints its result.
    func run(_ statement: String) async throws {
        let kind = try? StatementTree(session: SQLText(statement))?.kind
        let ends = kind == .commit || kind == .rollback
        let rollsBack = transaction != nil && kind == .rollback
        do {
            try await run(statement, begins: kind == .begin || kind == .startTransaction)
            if ends { transaction = nil }
        } catch let partial as FlightError where rollsBack && partial.code == .failedPrecondition {
            transaction = nil
            StandardOutput.error("warning: \(partial.message)")
        } catch {
            // A transaction ends even if its commit fails, but not if the statement itself was refused.
            let refusal = error as? FlightError
            let isRefused = refusal?.code == .unimplemented || refusal?.reason == .syntaxError
            if ends, !isRefused { transaction = nil }
            throw error
        }
    }

    private func run(_ statement: String, begins: Bool) async throws {
        let request: ReadRequest = .sql(statement, transaction: transaction)
        let options = FlightCallOptions(metadata: ["marble-rollback": "strict"])
        var batches = try await client.doGet(request.ticket(), options: options).batches
            .makeAsyncIterator()
        let schema = try await batches.schema()
        var next = try await batches.next()
        await clock?.stop()
        if begins {
            guard case .text(let name)? = next?.columns.first?.value(at: 0) else { return }
            return transaction = name
        }
        for notice in ResultNotices.all(in: schema) { StandardOutput.error("notice: \(notice)") }
        if format == .table, let tag = Self.tag(of: statement, replacing: next) {
            while try await batches.next() != nil {}
            return try StandardOutput.line(tag)
        }
        var output = SQLOutput(schema: schema, format: format, guardsFormulas: guardsFormulas)
        while let batch = next {
            try output.write(batch)
            next = try await batches.next()
        }
        try output.finish()
    }

    /// A node answers a statement such as `CREATE` with a count of zero rows, which a person would take for the size of the
    /// new object. Returns the statement's name for such a result, as psql prints it, and otherwise nil.
    private static func tag(of statement: String, replacing result: ArrowRecordBatch?) -> String? {
        let path = SQLSearchPath()
        guard let result, result.schema.fields.map(\.name) == ["rows"], result.rowCount == 1,
            case .int(0) = result.columns[0].value(at: 0),
            let text = try? SQLResolvedText(SQLText(statement), path: path),
            let traits = try? StatementTree(text, path: path).kind.traits
        else { return nil }
        return traits.tag.isCounted ? nil : traits.tag.words
    }

    /// Rolls back what wasn't committed, and closes the session. Returns what to say of the rollback; nil if there was none.
    func end() async -> String? {
        let isOpen: Bool = transaction != nil
        if isOpen { try? await run("ROLLBACK") }
        // A session that isn't closed expires.
        _ = try? await client.closeSession(options: FlightCallOptions(timeout: .seconds(2)))
        return isOpen ? "rolled back, as there was no COMMIT" : nil
    }

    // MARK: A person's

    /// Runs statements as they are typed. Ctrl-C ends the one that runs.
    func runTerminal() async throws {
        let editor = LineEditor()
        await complete(editor)
        var text = ""
        while true {
            guard let line = try editor.line(prompt: prompt(text)) else {
                guard LineEditor.takeInterruption() else { return }
                // What was typed so far doesn't count.
                text = ""
                StandardOutput.error("")
                continue
            }
            if text.isEmpty, let statement = Self.command(line) {
                editor.remember(line)
                guard let statement else { return }
                await runTyped(statement)
                continue
            }
            text += line
            let script = SQLScript(text)
            guard script.isComplete else { continue }
            editor.remember(text)
            text = ""
            for statement in script.statements { await runTyped(statement) }
            await complete(editor)
        }
    }

    private func prompt(_ text: String) -> String {
        (text.isEmpty ? "sql" : "...") + (transaction == nil ? "> " : "*> ")
    }

    /// What a line with a backslash stands for: nil if it is none, and a nil in it for the end.
    private static func command(_ line: String) -> String?? {
        let words = line.split(whereSeparator: \.isWhitespace)
        switch words.first {
        case "\\q", "exit", "quit": return .some(nil)
        case "\\d" where words.count > 1: return "DESCRIBE \(String(words[1]).sqlName)"
        case "\\d": return "SHOW TABLES"
        default: return .none
        }
    }

    /// An error ends the statement, and not the session.
    private func runTyped(_ statement: String) async {
        let start = ContinuousClock.now
        clock = StatementClock()
        do {
            nonisolated(unsafe) let session = self
            let task = Task { try await session.run(statement) }
            let watch = Task {
                while (try? await Task.sleep(for: .milliseconds(50))) != nil {
                    if LineEditor.takeInterruption() { return task.cancel() }
                }
            }
            defer { watch.cancel() }
            try await task.value
            let time = (ContinuousClock.now - start) / .milliseconds(1)
            StandardOutput.error("(\(Int(time.rounded())) ms)")
        } catch {
            await clock?.stop()
            let error = error as? FlightError ?? FlightError(.unknown, "\(error)")
            StandardOutput.error(
                error.code == .cancelled ? "cancelled" : "error: \(error.message)")
        }
    }

    /// Has the names of tables and columns completed, and words of SQL.
    private func complete(_ editor: LineEditor) async {
        let request: ReadRequest = .sql(
            "SELECT table_name FROM duckdb_columns() WHERE NOT internal UNION SELECT column_name FROM duckdb_columns() WHERE NOT internal UNION SELECT keyword_name FROM duckdb_keywords() WHERE keyword_category = 'reserved' ORDER BY 1"
        )
        var names: [String] = []
        do {
            for try await batch in try await client.get(request.ticket()).batches {
                for row in 0..<batch.rowCount {
                    if case .text(let name) = batch.columns[0].value(at: row) { names.append(name) }
                }
            }
        } catch let error where error.reason == .objectNotFound {
            // This query may be the one that notifies the client of its lost session.
            StandardOutput.error("error: \(error.message)")
        } catch {
            // Without names, there is none to complete.
        }
        editor.complete(names)
    }
}

/// Counts the seconds of a statement in the terminal's last line.
private struct StatementClock {
    private let task = Task {
        var seconds = 0
        while (try? await Task.sleep(for: .seconds(1))) != nil {
            seconds += 1
            FileHandle.standardError.write(Data("\r\(seconds) s".utf8))
        }
        return seconds > 0
    }

    /// Leaves the line as it was.
    func stop() async {
        task.cancel()
        if await task.value { FileHandle.standardError.write(Data("\r\u{1B}[K".utf8)) }
    }
}
