import Foundation
import MarbleArrow
import MarbleBackup
import MarbleClient
import MarbleDB
import MarbleEnvironment
import MarbleFlight
import MarbleFlightSQL
import MarbleQuery
import MarbleSQLService
import MarbleServer
import NIOCore

/// Opens a backup in a temporary directory, and sends one of its tables or rollups to a running cluster.
struct TableRestore {
    /// Without a schema, the name is a stored one.
    private typealias Target = (schema: String?, name: String)

    /// This is the name as the operator wrote it.
    let table: String
    let options: TableRestoreOptions
    let directory: BackupDirectory
    let backup: StoredBackup
    let point: RestorePoint?

    private static let batchByteCountMax: Int = 1 << 20

    func run() async throws {
        let manifest: BackupManifest = try backup.content.get()
        // A replay can create or rename the table, and reads the files of the others.
        let isReplayed: Bool = point.map { $0.index > manifest.index } ?? false
        let known: String? =
            isReplayed ? nil : try storedName(among: manifest.namedTables.map(\.name))
        try await options.access.call(options.cluster) { client in
            // Without quotes, a stored name such as `memory.usage` would also find the table `usage`.
            let original: String = known.map { "\"\($0.replacing("\"", with: "\"\""))\"" } ?? table
            let newName: Target? = try await checkedName(original, by: client)
            // Only the opened catalog shows whether a rollup also needs a stage.
            var needed: Set<String>? = known.map { [$0] }
            var isRestored: Bool = false
            while !isRestored {
                try await opening(needed, of: manifest) { restored in
                    let name: String =
                        try known ?? storedName(among: restored.database.tables.map(\.name))
                    let source = try RestoreSource(
                        name, in: restored.database,
                        at: CommitTime(
                            microseconds: Int64(manifest.time.timeIntervalSince1970 * 1e6)),
                        keepsRetention: !options.withoutRetention)
                    if let stage = source.sessions?.table, needed?.insert(stage).inserted == true {
                        return
                    }
                    try await restore(
                        name, source, as: newName, from: restored, of: manifest, by: client)
                    isRestored = true
                }
            }
        }
    }

    /// Opens the backup with the files of some tables, or of all if `tables` is nil.
    private func opening(
        _ tables: Set<String>?, of manifest: BackupManifest,
        _ body: (RestoredDatabase) async throws -> Void
    ) async throws {
        let needed: [String] = manifest.tables.filter { tables?.contains($0.name) ?? true }
            .flatMap(\.files).map(\.name)
        let omitted: Set<String> = Set(manifest.tables.flatMap(\.files).map(\.name)).subtracting(
            needed)
        let scratch = try ScratchDirectory(prefix: "marble-restore")
        defer { scratch.remove() }
        try copy(to: scratch.path, omitting: omitted)
        let restored = try RestoredDatabase(
            dataDirectory: scratch.path, omitting: omitted, PosixFileSystem())
        defer { restored.close() }
        try await body(restored)
    }

    private func storedName(among names: [String]) throws -> String {
        let matches: [String] = SQLTableName(table).matches(
            among: names.filter { !QualifiedName.isTemporary($0) })
        if matches.count == 1 { return matches[0] }
        let state: String =
            point.map { "the state at entry \($0.index)" } ?? "the backup \(backup.name)"
        throw ServerError(
            .process,
            matches.isEmpty
                ? "\(state) has no table or rollup \"\(table)\"; check the name, or select another state with --backup, --at or --at-index"
                : "the name \"\(table)\" matches the tables \(matches.joined(separator: " and ")); specify one of them in its exact case"
        )
    }

    /// Refuses an existing name before any file is copied, and resolves `--as`.
    private func checkedName(_ original: String, by client: FlightClient) async throws -> Target? {
        // The lookup ignores this schema, so `--as temp.quotes --replace` would replace `quotes`.
        if let newName = options.newName?.lowercased(),
            ["temp.", "\"temp\"."].contains(where: newName.hasPrefix)
        {
            throw ServerError(
                .process,
                "a restore cannot create a temporary table; specify a schema other than temp with --as"
            )
        }
        let existing: String? = try await TableLookup(client).existingName(
            for: options.newName ?? original)
        if let existing, !options.replace {
            throw ServerError(
                .process,
                "\"\(existing)\" exists already; specify another name with --as, or discard its current rows with --replace"
            )
        }
        guard let newName = options.newName else { return nil }
        if let existing { return (nil, existing) }
        // A missing schema must be an error, instead of becoming part of a name in main.
        let parts: [Substring] = SQLTableName(newName).stored.split(separator: ".", maxSplits: 1)
        return (parts.count == 2 ? String(parts[0]) : nil, String(parts.last ?? ""))
    }

    private func copy(to path: String, omitting omitted: Set<String>) throws {
        var progress = TerminalProgress()
        defer { progress.end() }
        var byteCount: Int = 0
        try directory.restore(backup, to: path, upTo: point, omitting: omitted) {
        } progress: { count in
            byteCount += count
            progress.show("reading the backup: \(byteText(byteCount))")
        }
    }

    private func restore(
        _ name: String, _ source: RestoreSource, as newName: Target?,
        from restored: RestoredDatabase,
        of manifest: BackupManifest, by client: FlightClient
    ) async throws {
        let database: Database = restored.database
        let expiry: RestoredDatabase.TableExpiry? = try restored.expiries(at: .now, of: name).first
        let own: QualifiedName = database.catalog.objects.qualifiedName(ofStored: name)
        let target: Target = newName ?? (own.schema, own.name)
        let descriptor: FlightDescriptor = RestoreMessages.descriptor(
            of: source.request, table: target.name,
            schema: target.schema, isReplacing: options.replace)
        let (rowCount, notices) = try await send(
            database.scan(ScanRequest(table: name)), schema: source.schema,
            sessions: source.sessions.map { try database.scan($0) }, to: descriptor,
            by: client)

        for notice in source.notices + notices { StandardOutput.error("notice: \(notice)") }
        if newName == nil, !options.replace, !source.referringTables.isEmpty {
            StandardOutput.error(
                "notice: the foreign keys that referred to \"\(name)\" were not restored; add them to \(source.referringTables.joined(separator: ", ")) with ALTER TABLE"
            )
        }
        if let expiry {
            warn(
                of: expiry,
                column: try database.catalog.outline(of: name).options.retention?.column ?? "")
        }
        let kind: String = database.catalog.views.owner(of: name) == nil ? "table" : "rollup"
        try StandardOutput.line(
            "restored \(kind) \"\(name)\"\(options.newName.map { " as \"\($0)\"" } ?? "") from entry \(point?.index ?? manifest.index): \(rowCount == 1 ? "1 row" : "\(rowCount) rows")"
        )
    }

    /// Returns the number of rows, and the node's notices. The node discards the rows if the call is cancelled.
    private func send(
        _ scan: TableScan, schema: ArrowSchema, sessions: TableScan?,
        to descriptor: FlightDescriptor,
        by client: FlightClient
    )
        async throws -> (rowCount: Int, notices: [String])
    {
        let call = client.doPut()
        async let answers = call.remainingResponses()
        var rowCount: Int = 0
        var progress = TerminalProgress()
        defer { progress.end() }
        do {
            var writer = try await call.writer.begin(schema, descriptor: descriptor)
            while let batch = try scan.next() {
                for part in try batch.with(schema: schema).parts(
                    byteCountMax: Self.batchByteCountMax)
                {
                    try await writer.write(part)
                }
                rowCount += batch.rowCount
                progress.show("writing: \(rowCount) rows")
            }
            if let sessions {
                try await call.writer.write(
                    FlightData(appMetadata: ByteBuffer(string: RestoreRequest.sessionsMarker)))
                writer = try await call.writer.begin(sessions.schema)
                while let batch = try sessions.next() {
                    for part in batch.parts(byteCountMax: Self.batchByteCountMax) {
                        try await writer.write(part)
                    }
                }
            }
            call.finishWriting()
        } catch {
            call.cancel()
            // The node's message names the cause.
            do { _ = try await answers } catch let refusal as FlightError
                where refusal.code != .cancelled
            {
                throw explained(refusal, isUploaded: false)
            } catch {}
            throw explained(error, isUploaded: false)
        }
        do {
            return (rowCount, try await answers.flatMap { try RestoreMessages.notices(in: $0) })
        } catch {
            throw explained(error, isUploaded: true)
        }
    }

    /// Adds the outcome to the error of a lost connection.
    private func explained(_ error: any Error, isUploaded: Bool) -> any Error {
        guard var lost = error as? FlightError,
            lost.reason == ErrorReason(statusCode: FlightStatusCode.unavailable.rawValue)
        else { return error }
        let name: String = options.newName ?? table
        let outcome: String =
            isUploaded
            ? "\"\(name)\" may or may not have been restored; check its rows before you repeat the command"
            : "\"\(name)\" was not restored; repeat the command"
        lost.message = "\(outcome): \(lost.message)"
        if isUploaded { lost.reason = .outcomeUnknown }
        return lost
    }

    private func warn(of expiry: RestoredDatabase.TableExpiry, column: String) {
        guard let retention = expiry.retention else { return }
        let expired: String = "\(expiry.expiredRowCount) of \(expiry.rowCount) rows"
        if options.withoutRetention {
            StandardOutput.error(
                "notice: the options retention = '\(retention)' and retention_column = '\(column)' were omitted; \(expired) expire if you set them again"
            )
        } else if expiry.expiredRowCount > 0 {
            StandardOutput.error(
                "warning: \(expired) have expired (retention: \(retention)), and the cluster deletes them within seconds; to keep them, run this command again with --replace --without-retention"
            )
        }
    }
}
