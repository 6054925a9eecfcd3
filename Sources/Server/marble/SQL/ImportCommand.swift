import ArgumentParser
import Foundation
import MarbleArrow
import MarbleClient
import MarbleFiles
import MarbleFlight

/// Writes the rows of files to a table.
struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Writes the rows of CSV, JSON, Parquet or Arrow files to a table.",
        discussion: """
            All files are checked before anything is written, and every guess is reported. A value that \
            its column can't hold exactly is an error. The table is created if it doesn't exist. An \
            interrupted import resumes when it is run again, and the same content is not written twice. \
            CHECK and UNIQUE constraints, and SQL types such as UUID, are only checked while writing.
            """)

    enum EpochUnit: String, ExpressibleByArgument, CaseIterable {
        case s, ms, us, ns

        var unit: ArrowTimeUnit {
            switch self {
            case .s: .second
            case .ms: .millisecond
            case .us: .microsecond
            case .ns: .nanosecond
            }
        }
    }

    @Argument(help: "The table.") var table: String
    @Argument(help: "The files or folders, or - for standard input.") var files: [String]

    @OptionGroup var cluster: ClusterAddress

    @Option(help: ArgumentHelp("The primary key of a new table.", valueName: "column,…"))
    var key: String?

    @Option(
        help: ArgumentHelp(
            "The partition key of a new table: primary key columns, or '*' for a table without a key.",
            valueName: "column,…"))
    var partitionBy: String?

    @Option(help: "The format of the files, if their names and content don't indicate it.")
    var format: FileFormat?

    @Option(
        help: ArgumentHelp(
            "CSV options in the syntax of DuckDB's read_csv: \"delim=';', decimal_separator=','\".",
            valueName: "options"))
    var csv: String?

    @Option(
        help: ArgumentHelp("The encoding of text files, such as windows-1251.", valueName: "name"))
    var encoding: String?

    @Option(
        help: ArgumentHelp(
            "The format of dates, such as %m/%d/%Y; required if the data doesn't show the order of day and month.",
            valueName: "format"))
    var dateFormat: String?

    @Option(
        help: ArgumentHelp(
            "The time zone of timestamps without an offset, such as Europe/Berlin.",
            valueName: "zone"))
    var timezone: String?

    @Option(help: ArgumentHelp("The unit of Unix times in timestamp columns.", valueName: "unit"))
    var epoch: EpochUnit?

    @Flag(help: "Round numbers that have more digits than their floating-point column holds.")
    var roundFloats = false

    @Flag(help: "Also write files that were imported before.")
    var again = false

    @Flag(help: "Assume that the rows of earlier imports are still in the table.")
    var resume = false

    @Flag(help: "Check the files and show their first rows, without writing.")
    var preview = false

    @Flag(help: "Print the report as JSON on standard output; with --preview, instead of the rows.")
    var json: Bool = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func validate() throws {
        guard !again || !resume else {
            throw ValidationError("--again and --resume exclude each other; specify only one")
        }
    }

    func run() async throws {
        let options = try ImportOptions(
            format: format, encoding: encoding, key: key, partitionKey: partitionBy, csv: csv,
            dateFormat: dateFormat,
            timeZone: timezone, epochUnit: epoch?.unit, roundsFloats: roundFloats)
        try await access.call(cluster) { client in
            let stored: String = try await TableLookup(client).storedName(for: table)
            if stored != table {
                StandardOutput.error("the stored name of table \(table) is \(stored)")
            }
            let target = ImportTarget(table: stored, client: client)
            var progress = TerminalProgress()
            defer { progress.end() }
            var options = options
            func examine() async throws -> ImportPlan {
                defer { progress.end() }
                return try await ImportPlan(
                    paths: files, options: options, table: target.definition(),
                    readers: FileReaders()
                ) { name in progress.show("checking \(name)") }
            }
            var plan = try await examine()
            for field in plan.widened {
                StandardOutput.error("column \"\(field.name)\" needs the type \(field.type)")
            }
            if !plan.widened.isEmpty, !preview {
                var notes: [String] = []
                do { notes = try await client.widen(plan.widened, of: stored) } catch let error
                    as FlightError where error.code == .unimplemented
                {
                    options.widensColumns = false
                }
                plan = try await examine()
                guard plan.widened.isEmpty else {
                    throw FileError(notes.first ?? "the table was altered; repeat the import")
                }
                for note in notes { StandardOutput.error(note) }
            }
            for file in plan.files {
                let schema = ArrowSchema(file.schema.fields)
                for note in ["\(schema)"] + file.notes {
                    StandardOutput.error("\(file.name): \(note)")
                }
            }
            let prefix = plan.files.count == 1 ? "\(plan.files[0].name): " : ""
            for note in plan.notes { StandardOutput.error(prefix + note) }
            var report: ImportReport = ImportReport(table: stored, plan: plan)
            if preview {
                for file in plan.files where !json { try await showFirstRows(of: file) }
                if !plan.uncheckedRules.isEmpty {
                    StandardOutput.error(
                        "warning: the import can still fail, because these are only checked while "
                            + "rows are written: \(plan.uncheckedRules.joined(separator: ", "))")
                }
            } else {
                report = try await target.write(plan, again: again, resume: resume)
            }
            if json { try StandardOutput.line(report.json) }
        }
    }

    private func showFirstRows(of file: ImportPlan.File) async throws {
        do {
            try await file.read { batch in
                var table = ArrowTableFormatter(schema: file.schema)
                let rows = batch.slice(offset: 0, length: min(batch.rowCount, 10))
                try StandardOutput.write(Data(table.lines(of: rows).utf8))
                throw CancellationError()
            }
        } catch is CancellationError {}
    }
}

extension FileFormat: ExpressibleByArgument {}
