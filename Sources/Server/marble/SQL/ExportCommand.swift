import ArgumentParser
import Foundation
import MarbleArrow
import MarbleClient
import MarbleFiles
import MarbleFlight
import MarbleSQLProcess
import MarbleSQLSyntax
import NIOConcurrencyHelpers

/// Writes a table, or a query's result, to a file.
struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Writes a table or a query's rows to a CSV, JSON, Parquet or Arrow file.",
        discussion: """
            The file's name selects the format, and a further .gz or .zst compresses CSV and JSON. The file \
            appears only when it is complete. A value that the format can't hold exactly is an error.
            """)

    @Argument(help: "The table, or a SELECT.") var source: String
    @Argument(help: "The file, or - for standard output.") var file: String

    @OptionGroup var cluster: ClusterAddress

    @Option(help: "The format, if the file's name doesn't indicate it.")
    var format: FileFormat?

    @Flag(help: "Put an apostrophe before CSV cells that a spreadsheet would run as formulas.")
    var guardFormulas = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        let format = try format ?? FileFormat(writing: file)
        guard !guardFormulas || format == .csv || format == .tsv else {
            throw ValidationError("--guard-formulas applies only to CSV and TSV files")
        }
        try await access.call(cluster) { client in
            let words = source.drop { $0 == "(" || $0.isWhitespace }.split(
                whereSeparator: \.isWhitespace)
            let isQuery =
                words.count > 1
                && ["SELECT", "FROM", "WITH", "VALUES"].contains(words[0].uppercased())
            var table: String = source
            if !isQuery { table = try await TableLookup(client).storedName(for: source) }
            let request: ReadRequest = isQuery ? .sql(source) : .table(table)
            var info = try await client.getFlightInfo(request.descriptor())
            if isQuery, let exact = try await keepingOffsets(of: info.arrowSchema(), client) {
                info = try await client.getFlightInfo(ReadRequest.sql(exact).descriptor())
            }
            guard let ticket = info.endpoints.first?.ticket, let schema = try info.arrowSchema()
            else { throw FlightError(.invalidArgument, "the statement has no rows to write") }
            switch format {
            case .arrow, .arrows:
                let schema =
                    isQuery ? schema : try await addingPrimaryKey(of: table, to: schema, client)
                try await writeArrow(
                    client.get(ticket), schema, as: format == .arrow ? .file : .stream)
            case .csv, .tsv, .json: try await writeText(client.get(ticket), schema, as: format)
            case .parquet: try await writeParquet(ticket, schema, client)
            }
        }
    }

    /// The query with strings in place of `TIMETZ`, as a table stores it; nil if it has none. Arrow's times have no offset.
    private func keepingOffsets(of schema: ArrowSchema?, _ client: FlightClient) async throws
        -> String?
    {
        func hasTimes(_ field: ArrowField) -> Bool {
            field.type == .time64(.microsecond) || field.type.children.contains(where: hasTimes)
        }
        let (zoned, statements) = ("TIME WITH TIME ZONE", SQLScript(source).statements)
        guard let fields = schema?.fields, fields.contains(where: hasTimes), statements.count == 1
        else { return nil }
        let query = "(\(statements[0])\n)"
        var types: [String] = []
        for try await rows in try await client.doGet(
            ReadRequest.sql("DESCRIBE SELECT * FROM \(query)").ticket()
        ).batches {
            for case .text(let type) in (0..<rows.rowCount).map(rows.columns[1].value) {
                types.append(type)
            }
        }
        guard types.count == fields.count, types.contains(where: { $0.contains(zoned) }) else {
            return nil
        }
        let items = zip(fields, types).enumerated().map { position, column in
            let cast =
                column.1.contains(zoned) ? "::" + column.1.replacing(zoned, with: "VARCHAR") : ""
            return "#\(position + 1)\(cast) AS \(column.0.name.sqlName)"
        }
        return "SELECT \(items.joined(separator: ", ")) FROM \(query)"
    }

    /// The table's schema names its primary key only if the table was created by that metadata. An import needs the key,
    /// also for the partition key to be valid.
    private func addingPrimaryKey(
        of table: String, to schema: ArrowSchema, _ client: FlightClient
    ) async throws -> ArrowSchema {
        let tables: [MarbleTable] = try await client.tables()
        let key: [String] = tables.first { $0.name.exact == table.exact }?.key ?? []
        let list = key.joined(separator: ",")
        // The metadata can't name a column with a comma in its name.
        guard !key.isEmpty, ImportTable.columns(ofKey: list) == key else { return schema }
        var metadata = schema.metadata
        metadata[ImportTable.primaryKeyMetadataKey] = list
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    private func read(_ rows: FlightReader<FlightData>, _ take: (ArrowRecordBatch) throws -> Void)
        async throws
    {
        var batches = rows.batches.makeAsyncIterator()
        warn(of: ResultNotices.all(in: try await batches.schema()))
        while let batch = try await batches.next() { try take(batch) }
    }

    private func warn(of notices: [String]) {
        for notice in notices { StandardOutput.error("warning: \(notice)") }
    }

    private func writeArrow(
        _ rows: FlightReader<FlightData>, _ schema: ArrowSchema, as format: ArrowOutput.Format
    ) async throws {
        var output = try ArrowOutput(
            path: file, format: format, schema: schema, compression: .none, metadata: [:])
        defer { output.discard() }
        try await read(rows) { try output.write($0) }
        try output.finish()
    }

    private func writeText(
        _ rows: FlightReader<FlightData>, _ schema: ArrowSchema, as format: FileFormat
    ) async throws {
        var text = try TextExport(
            schema: schema, format: format, path: file, guardsFormulas: guardFormulas)
        let output = try OutputFile(path: file)
        defer { output.discard() }
        try await read(rows) { try output.write(text.encode($0)) }
        try output.write(text.encode(nil))
        try output.finish()
        for note in text.notes { StandardOutput.error("\(file): \(note)") }
    }

    private func writeParquet(
        _ ticket: FlightTicket, _ schema: ArrowSchema, _ client: FlightClient
    ) async throws {
        let readers = FileReaders()
        let engine = try readers.engine()
        let output = try OutputFile(path: file)
        defer { output.discard() }
        guard let path = output.temporaryPath.map({ URL(filePath: $0).path }) else {
            throw FileError("\(file): Parquet can be exported only to a regular file")
        }
        let shared = NIOLockedValueBox(RoundTripCheck(schema: schema))
        let rows = SQLRemoteRows(ticket, schema: schema, name: source, client: client) { batch in
            shared.withLockedValue { $0.add(batch) }
        }
        var failure: FlightError?
        do throws(FlightError) { try engine.writeParquet(rows, to: path) } catch {
            failure = error
        }
        warn(of: rows.notices)
        let check = shared.withLockedValue { $0 }
        try check.verifyIntervals(name: file)
        if let failure {
            if let refusal = rows.failure { throw refusal }
            throw FileError(
                "\(file) can't be written: \(FileReaders.cause(failure)); if a value is the cause, "
                    + "export to an Arrow, CSV or JSON file")
        }
        try await check.verify(path: path, name: file, readers: readers)
        try output.finish()
    }
}
