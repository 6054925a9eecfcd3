import MarbleArrow
import MarbleClient
import MarbleFiles
import MarbleFlight
import NIOCore

/// Writes the files of an import plan to a table, exactly once.
struct ImportTarget {
    private static let forgettingWarning: String =
        "warning: the cluster can forget which files were imported, because a node runs a release before 0.5.0 or the "
        + "limit of recorded files is reached; a later import would then write them again"

    /// The table's row in the system flight `tables`.
    private struct State {
        var key: String?
        var partitionKey: String?
        var rowCount: UInt64
        var createdIndex: UInt64
    }

    let table: String
    let client: FlightClient

    /// Nil if the table doesn't exist.
    func definition() async throws -> ImportTable? {
        guard let schema = try await schema() else { return nil }
        let state = try await state()
        return ImportTable(schema: schema, key: state?.key, partitionKey: state?.partitionKey)
    }

    /// - Parameters:
    ///   - again: whether files that were imported before are written again.
    ///   - resume: whether rows that were imported before the columns changed are still in the table.
    func write(_ plan: ImportPlan, again: Bool, resume: Bool) async throws -> ImportReport {
        let identityNotes: [String] = try await identityWarnings(for: plan)
        // Empty batches create the table, and let it refuse the columns of any file before a row is written.
        var schemas: Set<ArrowSchema> = []
        for schema in [plan.schema] + plan.files.map(\.schema)
        where !schema.fields.isEmpty && schemas.insert(schema).inserted {
            _ = try await client.put(.empty(schema), to: table, options: "")
        }
        guard let state = try await state(), let schema = try await schema() else {
            throw FileError("table \"\(table)\" was dropped during the import; nothing was written")
        }
        // A node of an earlier release ignores the partition key.
        guard !plan.isPartitioned || state.partitionKey != nil else {
            throw FileError(
                "table \"\(table)\" was created as an ordinary table, because the cluster doesn't support "
                    + "partitioning, and no rows were written; drop the table, and upgrade all nodes"
            )
        }
        let history = ImportHistory(
            table: table, schema: schema, generation: Int64(clamping: state.createdIndex),
            rowCount: state.rowCount, client: client)
        let starts = try await history.begin(plan.files, again: again, resume: resume)
        for note in identityNotes { StandardOutput.error(note) }
        var warnings: [String] = []
        var keys = KeyCensus(key: plan.key, rowCount: plan.files.reduce(0) { $0 + $1.rowCount })
        defer { for note in keys.notes { StandardOutput.error(note) } }
        var written: Set<String> = []
        var report: ImportReport = ImportReport(table: table, plan: plan)
        for (position, file) in plan.files.enumerated() {
            var start: ImportPosition = starts[position]
            // The command names one file twice.
            if !written.insert(file.identity).inserted { start.rowCount = file.rowCount }
            if start.rowCount < file.rowCount {
                let status = try await history.status(of: file)
                if !status.isRetained, warnings.isEmpty {
                    warnings.append(Self.forgettingWarning)
                    StandardOutput.error(Self.forgettingWarning)
                }
                // A concurrent import may have written the file, in a session that has since been evicted.
                if let latest = status.position, latest.agrees(with: start),
                    latest.sequence > start.sequence
                {
                    start = latest
                }
            }
            if start.rowCount < file.rowCount { try await write(file, from: start, history, &keys) }
            let note =
                switch start.rowCount {
                case 0: ""
                case file.rowCount:
                    ", which were imported before and are in the table already, unless they were "
                        + "changed or deleted since; nothing was written (--again writes them again)"
                default: ", of which \(start.rowCount) were in the table already"
                }
            let rows = file.rowCount == 1 ? "1 row" : "\(file.rowCount) rows"
            StandardOutput.error("\(file.name): \(rows)\(note)")
            report.writtenCounts[position] = file.rowCount - start.rowCount
        }
        report.notes = identityNotes + warnings + keys.notes
        return report
    }

    /// An exported file has the definition of an identity, but not its counter. Empty if the table exists.
    private func identityWarnings(for plan: ImportPlan) async throws -> [String] {
        let fields: [ArrowField] = plan.schema.fields.filter {
            $0.metadata["marble.identity"] != nil
        }
        guard !fields.isEmpty, try await schema() == nil else { return [] }
        return fields.map {
            "warning: identity column \"\($0.name)\" continues after the imported values, so it can reuse those of deleted or later rows of the exported table; to prevent that, use ALTER COLUMN … RESTART WITH"
        }
    }

    private func write(
        _ file: ImportPlan.File, from first: ImportPosition, _ history: ImportHistory,
        _ keys: inout KeyCensus
    ) async throws {
        let call = client.doPut()
        async let answers = call.remainingResponses()
        var rowCount = 0
        var terminal = TerminalProgress()
        defer { terminal.end() }
        do {
            var writer = try await call.writer.begin(file.schema, descriptor: .path([table]))
            try await file.read { batch in
                keys.add(batch, file: file.name, firstRow: rowCount)
                let start = max(first.rowCount - rowCount, 0)
                rowCount += batch.rowCount
                terminal.show("\(file.name): \(rowCount) of \(file.rowCount) rows")
                guard start < batch.rowCount else { return }
                var end = first
                end.rowCount = rowCount
                try await writer.write(
                    batch.slice(offset: start, length: batch.rowCount - start),
                    appMetadata: ByteBuffer(string: history.options(file, at: end).text()))
            }
            call.finishWriting()
            _ = try await answers
        } catch {
            call.cancel()
            var failure = error
            // The server's message names the cause.
            do {
                _ = try await answers
            } catch let refusal as FlightError where refusal.code != .cancelled {
                failure = refusal
            } catch {}
            terminal.end()
            if let last = try? await history.position(of: file), last.rowCount > 0 {
                StandardOutput.error(
                    "\(file.name): at least its first \(last.rowCount) rows were written; to resume, "
                        + "run the same command without --again. A corrected file is written in full, so delete "
                        + "these rows before you import one")
            }
            throw failure
        }
    }

    private func schema() async throws -> ArrowSchema? {
        do {
            return try await client.getFlightInfo(.path([table])).arrowSchema()
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    private func state() async throws -> State? {
        let request: ReadRequest = .system("tables")
        var state: State?
        for try await batch in try await client.get(request.ticket()).batches {
            for row in 0..<batch.rowCount {
                guard case .text(let name)? = batch.column("table")?.value(at: row),
                    name.utf8.elementsEqual(table.utf8),
                    case .uint(let rowCount)? = batch.column("rows")?.value(at: row),
                    case .uint(let index)? = batch.column("created_index")?.value(at: row)
                else { continue }
                state = State(rowCount: rowCount, createdIndex: index)
                if case .text(let key)? = batch.column("primary_key")?.value(at: row) {
                    state?.key = key
                }
                if case .text(let key)? = batch.column("partition_by")?.value(at: row) {
                    state?.partitionKey = key
                }
            }
        }
        return state
    }
}
