import Foundation
import MarbleArrow
import MarbleClient
import MarbleDB
import MarbleFiles
import MarbleFlight
import MarbleJSON
import NIOCore

/// Records in `ImportSession`s which rows of which files a table has received.
struct ImportHistory {
    /// An earlier generation whose rows may be in the table.
    private struct Ancestor {
        var generation: Int64
        /// False if a later generation had the same columns as its predecessor, which `TRUNCATE` explains best.
        var isAltered: Bool
    }

    let table: String
    let schema: ArrowSchema
    let generation: Int64
    let rowCount: UInt64
    let client: FlightClient

    /// Returns the position from which to write each file. Throws, before any row is written, if that is uncertain.
    func begin(_ files: [ImportPlan.File], again: Bool, resume: Bool) async throws
        -> [ImportPosition]
    {
        try await recordGeneration()
        let restarts = again || rowCount == 0
        let ancestors = restarts ? [] : try await ancestors()
        var starts: [ImportPosition] = []
        var records: [(session: String, sequence: Int64)] = []
        for file in files {
            let last = try await position(of: file)
            var start = file.start
            if let last {
                start = restarts || last.rowCount == 0 ? try next(file, after: last) : last
            } else if !restarts, file.rowCount > 0 {
                start = try await inheritedPosition(of: file, ancestors, resume: resume)
            }
            guard start.agrees(with: file.start) else {
                throw FileError(
                    "\(file.name) was imported with other options, and \(start.rowCount) of its rows were "
                        + "written; repeat those options, or remove the rows and specify --again")
            }
            starts.append(start)
            if start != last ?? file.start { records.append((session(file), start.sequence)) }
        }
        // If this command is interrupted, the next one must find every file's new position.
        for (session, sequence) in records { try await record(session, sequence) }
        return starts
    }

    /// Nil if this generation has received nothing of the file.
    func position(of file: ImportPlan.File) async throws -> ImportPosition? {
        try await status(of: file).position
    }

    /// Like `position(of:)`, and whether the cluster will remember the file after it has evicted its session.
    func status(of file: ImportPlan.File) async throws -> (
        position: ImportPosition?, isRetained: Bool
    ) {
        let answer = try await query(session(file))
        let sequence: Int64? = answer["last_sequence"]?.integerValue
        return (
            sequence.map { ImportPosition(sequence: $0) }, answer["retained"]?.booleanValue ?? false
        )
    }

    /// The write options of the batch that ends at a position.
    func options(_ file: ImportPlan.File, at position: ImportPosition) -> BatchOptions {
        BatchOptions(session: session(file), sequence: position.sequence)
    }

    private func next(_ file: ImportPlan.File, after last: ImportPosition) throws -> ImportPosition
    {
        guard let next = file.start.following(last) else {
            throw FileError(
                "\(file.name) was imported into this table too often; truncate or recreate the table"
            )
        }
        return next
    }

    // MARK: Generations

    private func recordGeneration() async throws {
        let session = ImportSession.ofTable(named: table).name
        let description = schema.fields.map { "\($0.name) \($0.type) \($0.nullable)" }
        let columns = Int64(description.joined(separator: "\n").fingerprint & 0xFFFF)
        if let last = try await progress(of: session)?.sequence {
            guard last >> 16 < generation else { return }
            if rowCount > 0 {
                let isAltered = last & 0xFFFF != columns
                try await record(
                    predecessorSession(of: generation), (last >> 16) * 2 + (isAltered ? 1 : 0))
            }
        }
        try await record(session, generation << 16 | columns)
    }

    /// The latest first.
    private func ancestors() async throws -> [Ancestor] {
        var ancestors: [Ancestor] = []
        var current = Ancestor(generation: generation, isAltered: true)
        while ancestors.count < ImportSession.ancestorCountMax,
            let link = try await progress(of: predecessorSession(of: current.generation))?.sequence
        {
            current = Ancestor(generation: link / 2, isAltered: current.isAltered && link % 2 == 1)
            ancestors.append(current)
        }
        return ancestors
    }

    /// Where to begin a file that has no session in this generation.
    private func inheritedPosition(
        of file: ImportPlan.File, _ ancestors: [Ancestor], resume: Bool
    ) async throws -> ImportPosition {
        let earlier = try await progressByPath(of: file)
        let isCurrent = earlier.map { $0.index > generation } ?? false
        for ancestor in ancestors where !isCurrent {
            guard let last = try await progress(of: session(file, ancestor.generation)) else {
                continue
            }
            let position = ImportPosition(sequence: last.sequence)
            guard position.rowCount > 0 else { break }
            if resume { return position }
            guard ancestor.isAltered else { return rewriting(file) }
            throw FileError(
                "\(file.name) was imported before the columns of table \"\(table)\" changed; specify "
                    + "--resume if its rows are still in the table, or --again to write them again")
        }
        guard let earlier else { return file.start }
        guard resume || isCurrent else { return rewriting(file) }
        try checkIsComplete(file, batchCount: earlier.batchCount, resume: resume)
        var end = file.start
        end.rowCount = file.rowCount
        return end
    }

    /// Version 0.2.0 counted batches of 50,000 rows, which DuckDB rounded up by less than 2,048.
    private func checkIsComplete(_ file: ImportPlan.File, batchCount: Int64, resume: Bool) throws {
        guard batchCount * 52_048 >= file.rowCount else {
            throw FileError(
                "\(file.name) was partly imported by an earlier version of marble; finish the import "
                    + "with that version, or remove its rows and specify --again")
        }
        guard batchCount * 50_000 < file.rowCount, rowCount != file.rowCount, !resume else {
            return
        }
        let doubt = "an earlier version of marble may have imported only part of \(file.name)"
        guard rowCount > file.rowCount else {
            throw FileError(
                "\(doubt), because the table has fewer rows; finish the import with that version, or "
                    + "specify --resume if it was complete")
        }
        StandardOutput.error(
            "warning: \(doubt); if it was interrupted, finish it with that version")
    }

    private func rewriting(_ file: ImportPlan.File) -> ImportPosition {
        StandardOutput.error(
            "\(file.name): the table was truncated, replaced or altered since this file was imported, "
                + "so the file is written again")
        return file.start
    }

    /// The progress of an import by version 0.2.0, which named sessions by inode and modification time.
    private func progressByPath(of file: ImportPlan.File) async throws -> (
        batchCount: Int64, index: Int64
    )? {
        // Those sessions don't distinguish longer names.
        guard table.count <= 40,
            let attributes = try? FileManager.default.attributesOfItem(atPath: file.name)
        else { return nil }
        let changed = (attributes[.modificationDate] as? Date)?.timeIntervalSince1970 ?? 0
        let numbers = [.systemNumber, .systemFileNumber, .size].map { (key: FileAttributeKey) in
            "\(attributes[key] ?? 0)"
        }
        let session = "import \(table) \(numbers.joined(separator: " ")) \(changed)"
        guard let found = try await progress(of: session),
            case let batchCount = found.sequence % (1 << 40), batchCount > 0
        else { return nil }
        return (batchCount, found.index)
    }

    // MARK: Sessions

    private func session(_ file: ImportPlan.File, _ generation: Int64? = nil) -> String {
        let generation = UInt64(clamping: generation ?? self.generation)
        return ImportSession.name(ofFile: file.identity, generation: generation)
    }

    private func predecessorSession(of generation: Int64) -> String {
        ImportSession.predecessor(generation: UInt64(clamping: generation)).name
    }

    private func record(_ session: String, _ sequence: Int64) async throws {
        let options = BatchOptions(session: session, sequence: sequence)
        _ = try await client.put(.empty(schema), to: table, options: options.text())
    }

    /// The last sequence of a session and its log index; nil if the session has written nothing.
    private func progress(of session: String) async throws -> (sequence: Int64, index: Int64)? {
        let answer = try await query(session)
        guard let sequence = answer["last_sequence"]?.integerValue else { return nil }
        return (sequence, answer["index"]?.integerValue ?? 0)
    }

    private func query(_ session: String) async throws -> JSONValue {
        let body = JSONWriter.object { $0.member("session", session) }
        return try await JSONValue(
            parsing: client.result(of: "session", body), subject: "the session")
    }
}
