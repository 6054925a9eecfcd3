import ArgumentParser
import Foundation
import MarbleArrow
import MarbleClient
import MarbleCluster
import MarbleFlight
import MarbleServer

/// Prints what is written to a table.
struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Streams a table's changes as one line of JSON per row.",
        discussion:
            "Each line contains the table's columns, the operation and the log index. If the node stops, the command resumes on any available node without repeating or skipping rows. Press Ctrl-C to stop."
    )

    @Argument(help: "The table name.") var table: String

    @Option(
        help: ArgumentHelp(
            "Start after this log index; 0 starts at the table's creation (default: new changes only).",
            valueName: "index"))
    var after: Int?

    @Flag(help: "Print the table's current rows first, with the operation \"snapshot\".")
    var snapshot: Bool = false

    @Option(
        name: .customLong("where"),
        help: ArgumentHelp(
            "Print only the changes of rows that meet this condition, in SQL syntax.",
            valueName: "condition"))
    var condition: String?

    @Flag(help: "Add the replaced or deleted row as _previous. Requires the option keep_changes.")
    var previous: Bool = false

    @Flag(help: "Add the time of the commit as _commit_time. Requires the option keep_changes.")
    var commitTime: Bool = false

    @Flag(
        help: "Print a materialized view's changes by its key, with one upsert for a changed row.")
    var keyed: Bool = false

    @OptionGroup var cluster: ClusterAddress

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    private static let retryPause = Duration.milliseconds(500)

    func validate() throws {
        guard !snapshot || after == nil else {
            throw ValidationError(
                "--snapshot starts with the table's current rows, so it can't be combined with --after"
            )
        }
    }

    private func request(of table: String) -> ChangeRequest {
        var request = ChangeRequest(table: table, after: after)
        request.condition = condition
        if snapshot { request.details.insert(.snapshot) }
        if previous { request.details.insert(.previous) }
        if commitTime { request.details.insert(.commitTime) }
        if keyed { request.details.insert(.keyed) }
        return request
    }

    func run() async throws {
        let base = try access.configuration()
        var endpoints = try cluster.endpoints()
        var endpoint = try await cluster.available(base)
        // If the lookup fails, the subscription reports why.
        let stored: String? = try? await FlightClient.with(base.connecting(to: Endpoint(endpoint)))
        { client in
            try await TableLookup(client).storedName(for: table)
        }
        var cursor = ChangeCursor(request(of: stored ?? table))
        var isInterrupted = false
        while true {
            var configuration = base.connecting(to: try Endpoint(endpoint))
            configuration.setKeepalive(electionTimeout: .seconds(5))
            if let status = try? await NodeStatus.fetch(from: endpoint, base) {
                endpoints += status.members.filter { !$0.isWitness }.map(\.endpoint)
                    .filter { !endpoints.contains($0) }
            }
            do {
                try await FlightClient.with(configuration) { client in
                    try await show(client, from: &cursor) {
                        if isInterrupted { StandardOutput.error("resumed on \(endpoint)") }
                        isInterrupted = false
                    }
                }
            } catch let error as FlightError {
                let message = ClientAccess.explain(error.message)
                guard error.code == .unavailable && cursor.hasBegun || error.reason == .overloaded
                else {
                    throw ServerError(.process, message, cause: error)
                }
                if !isInterrupted { StandardOutput.error("\(endpoint): \(message); reconnecting") }
                isInterrupted = true
                endpoint =
                    endpoints[((endpoints.firstIndex(of: endpoint) ?? 0) + 1) % endpoints.count]
                try await Task.sleep(for: Self.retryPause)
            }
        }
    }

    /// Prints changes until the table's columns change or the node ends the stream.
    ///
    /// - Parameter received: is called for each message.
    private func show(
        _ client: FlightClient, from cursor: inout ChangeCursor, received: () -> Void
    ) async throws {
        if let index = cursor.snapshotIndex {
            let line = "{\"_operation\":\"truncate\",\"_index\":\(index)}\n"
            try StandardOutput.write(Data(line.utf8))
        }
        let ticket: FlightTicket = try cursor.resume()
        var formatter: ArrowJSONFormatter?
        for try await message in try await client.doGet(ticket) {
            received()
            let known = cursor.notices
            let (rows, isLast) = try cursor.receive(message)
            for notice in cursor.notices where !known.contains(notice) {
                StandardOutput.error("warning: \(notice)")
            }
            if let rows {
                let lines =
                    formatter
                    ?? ArrowJSONFormatter(schema: rows.schema, spellsNonFiniteNumbers: true)
                formatter = lines
                try StandardOutput.write(Data(lines.lines(of: rows).utf8))
            }
            if isLast { return }
        }
    }
}
