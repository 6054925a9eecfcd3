import ArgumentParser
import Foundation
import MarbleArrow
import MarbleFlight
import MarbleJSON

/// Prints what is written to a table.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Streams a table's changes as one line of JSON per row.",
        discussion:
            "Each line contains the table's columns, the operation and the log index. Press Ctrl-C to stop."
    )

    @Argument(help: "The table name.") var table: String

    @Option(
        help: ArgumentHelp(
            "Start after this log index; 0 starts at the table's creation (default: new changes only).",
            valueName: "index"))
    var after: Int?

    @Option(help: "Any node of the cluster: HOST:PORT.")
    var endpoint = "localhost:5001"

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func run() async throws {
        try await access.call(endpoint) { client in
            var start = after.map(Int64.init)
            repeat {
                start = try await show(client, after: start)
            } while start != nil
        }
    }

    /// Prints changes until the table gets other columns.
    ///
    /// - Returns: the index after which those with the new columns begin.
    private func show(_ client: FlightClient, after index: Int64?) async throws -> Int64? {
        let ticket = JSONWriter.object { writer in
            writer.member("changes", table)
            if let index { writer.member("after", index) }
        }
        var decoder = FlightBatchDecoder()
        var formatter: ArrowJSONFormatter?
        for try await message in try await client.doGet(FlightTicket(ticket)) {
            if let batch = try decoder.decode(message), batch.rowCount > 0 {
                let lines = formatter ?? ArrowJSONFormatter(schema: batch.schema)
                formatter = lines
                try StandardOutput.write(Data(lines.lines(of: batch).utf8))
            }
            let progress = try? JSONValue(parsing: message.appMetadata, subject: "the progress")
            if let changed = progress?["columns_changed"]?.integerValue { return changed }
        }
        return nil
    }
}
