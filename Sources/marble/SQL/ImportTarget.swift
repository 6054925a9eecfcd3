import Foundation
import MarbleArrow
import MarbleFiles
import MarbleFlight
import MarbleJSON
import NIOCore

/// Writes the files of an import plan to a table, exactly once.
///
/// All imports of one content into one generation of a table are a session. `TRUNCATE` and `DROP` end a generation.
/// Each import has its own range of sequences, in which a batch's sequence is the number of its last row. The session's
/// last sequence therefore shows where to resume.
struct ImportTarget {
    private static let sequencesPerImport: Int64 = 1 << 40

    /// The table's row in the system flight `tables`.
    private struct State {
        var key: String?
        var rowCount: UInt64
        var createdIndex: UInt64
    }

    let table: String
    let client: FlightClient

    /// Nil if the table doesn't exist.
    func definition() async throws -> ImportTable? {
        do {
            guard let schema = try await client.getFlightInfo(.path([table])).arrowSchema() else {
                return nil
            }
            return ImportTable(schema: schema, key: try await state()?.key)
        } catch let error as FlightError where error.code == .notFound {
            return nil
        }
    }

    func write(_ plan: ImportPlan, again: Bool) async throws {
        // Empty batches create the table, and let it refuse the columns of any file before a row is written.
        var schemas: Set<ArrowSchema> = []
        for schema in [plan.schema] + plan.files.map(\.schema)
        where !schema.fields.isEmpty && schemas.insert(schema).inserted {
            _ = try await client.put(.empty(schema), to: .path([table]))
        }
        guard let state = try await state() else {
            throw FileError("table \"\(table)\" was dropped during the import; nothing was written")
        }
        let files = plan.files.map {
            (file: $0, session: "import \(state.createdIndex) \($0.identity)")
        }
        var importedByPath: Set<String> = []
        // The rows of earlier imports are gone from an empty table. All files restart before it receives any.
        for (file, session) in files where file.rowCount > 0 {
            if again || state.rowCount == 0 {
                try await restart(session, file.schema)
            } else if try await progress(of: session) == nil,
                try await wasImportedByPath(file, state)
            {
                importedByPath.insert(session)
            }
        }
        var keys = KeyCensus(key: plan.key, rowCount: plan.files.reduce(0) { $0 + $1.rowCount })
        defer { for note in keys.notes { StandardOutput.error(note) } }
        for (file, session) in files {
            let last = try await progress(of: session)?.sequence ?? 0
            let doneCount =
                importedByPath.contains(session)
                ? file.rowCount : Int(last % Self.sequencesPerImport)
            if doneCount < file.rowCount { try await write(file, session, after: last, &keys) }
            let note =
                switch doneCount {
                case 0: ""
                case file.rowCount:
                    ", which were imported before and are in the table already, unless they were "
                        + "changed or deleted since; nothing was written (--again writes them again)"
                default: ", of which \(doneCount) were in the table already"
                }
            StandardOutput.error("\(file.name): \(file.rowCount) rows\(note)")
        }
    }

    private func write(
        _ file: ImportPlan.File, _ session: String, after last: Int64, _ keys: inout KeyCensus
    ) async throws {
        let doneCount = Int(last % Self.sequencesPerImport)
        let base = last - Int64(doneCount)
        let call = client.doPut()
        async let answers = call.remainingResponses()
        var rowCount = 0
        var terminal = TerminalProgress()
        defer { terminal.end() }
        do {
            var writer = try await call.writer.begin(file.schema, descriptor: .path([table]))
            try await file.read { batch in
                keys.add(batch, file: file.name, firstRow: rowCount)
                let start = max(doneCount - rowCount, 0)
                rowCount += batch.rowCount
                terminal.show("\(file.name): \(rowCount) of \(file.rowCount) rows")
                guard start < batch.rowCount else { return }
                try await writer.write(
                    batch.slice(offset: start, length: batch.rowCount - start),
                    appMetadata: Self.options(session, base + Int64(rowCount)))
            }
            call.finishWriting()
            _ = try await answers
        } catch {
            call.cancel()
            var failure = error
            // The server's message says more than that the stream has ended.
            do {
                _ = try await answers
            } catch let refusal as FlightError where refusal.code != .cancelled {
                failure = refusal
            } catch {}
            terminal.end()
            if let last = try? await progress(of: session)?.sequence, last > base {
                StandardOutput.error(
                    "\(file.name): at least its first \(last - base) rows were written; import the "
                        + "unchanged file again to resume")
            }
            throw failure
        }
    }

    /// Begins the next import of a session that has had one.
    private func restart(_ session: String, _ schema: ArrowSchema) async throws {
        guard let last = try await progress(of: session)?.sequence else { return }
        let next = (last / Self.sequencesPerImport + 1) * Self.sequencesPerImport
        _ = try await client.put(
            .empty(schema), to: .path([table]), appMetadata: Self.options(session, next))
    }

    /// Whether a version of this command that named sessions by inode and modification time has imported the file.
    private func wasImportedByPath(_ file: ImportPlan.File, _ state: State) async throws -> Bool {
        // Those sessions don't distinguish longer names.
        guard table.count <= 40,
            let attributes = try? FileManager.default.attributesOfItem(atPath: file.name)
        else { return false }
        let changed = (attributes[.modificationDate] as? Date)?.timeIntervalSince1970 ?? 0
        let numbers = [.systemNumber, .systemFileNumber, .size].map { (key: FileAttributeKey) in
            "\(attributes[key] ?? 0)"
        }
        let session = "import \(table) \(numbers.joined(separator: " ")) \(changed)"
        guard let found = try await progress(of: session), found.index > state.createdIndex,
            case let batchCount = found.sequence % Self.sequencesPerImport, batchCount > 0
        else { return false }
        // Their sequences count batches of 50,000 rows, which DuckDB rounded up by less than 2,048.
        guard batchCount * 52_048 >= file.rowCount else {
            throw FileError(
                "\(file.name) was partly imported by an earlier version of marble; finish the import "
                    + "with that version, or delete its rows and use --again")
        }
        return true
    }

    private static func options(_ session: String, _ sequence: Int64) -> ByteBuffer {
        JSONWriter.object { writer in
            writer.member("session", session)
            writer.member("sequence", sequence)
        }
    }

    /// The last sequence of a session and its log index; nil if the session has written nothing.
    private func progress(of session: String) async throws -> (sequence: Int64, index: Int64)? {
        let body = JSONWriter.object { $0.member("session", session) }
        let results = try await client.doAction(FlightAction(type: "session", body: body))
        let answer = try results.first.map {
            try JSONValue(parsing: $0.body, subject: "the session")
        }
        guard let sequence = answer?["last_sequence"]?.integerValue else { return nil }
        return (sequence, answer?["index"]?.integerValue ?? 0)
    }

    private func state() async throws -> State? {
        let ticket = FlightTicket(JSONWriter.object { $0.member("system", "tables") })
        var state: State?
        for try await batch in try await client.doGet(ticket).batches {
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
            }
        }
        return state
    }
}
