import ArgumentParser
import Foundation
import MarbleArrow
import MarbleCluster
import MarbleFlight
import MarbleJSON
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

    func run() async throws {
        let base = try access.configuration()
        var endpoints = try cluster.endpoints()
        var endpoint = try await cluster.available(base)
        var position = ChangePosition(after: after.map(Int64.init))
        var isInterrupted = false
        while true {
            let address = try Endpoint(endpoint)
            var configuration = base
            (configuration.host, configuration.port) = (address.host, address.port)
            configuration.setKeepalive(electionTimeout: .seconds(5))
            if let status = try? await NodeStatus.fetch(from: endpoint, base) {
                endpoints += status.members.filter { !$0.isWitness }.map(\.endpoint)
                    .filter { !endpoints.contains($0) }
            }
            do {
                try await FlightClient.with(configuration) { client in
                    try await show(client, from: &position) {
                        if isInterrupted { StandardOutput.error("resumed on \(endpoint)") }
                        isInterrupted = false
                    }
                }
            } catch let error as FlightError {
                let message = ClientAccess.explain(error.message)
                guard error.code == .unavailable, position.hasBegun else {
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
        _ client: FlightClient, from position: inout ChangePosition, received: () -> Void
    ) async throws {
        if let index = position.abandonSnapshot() {
            let line = "{\"_operation\":\"truncate\",\"_index\":\(index)}\n"
            try StandardOutput.write(Data(line.utf8))
        }
        let start = position.resume()
        let ticket = JSONWriter.object { writer in
            writer.member("changes", table)
            if let start { writer.member("after", start) }
            if snapshot, start == nil { writer.member("snapshot", true) }
            if let condition { writer.member("where", condition) }
            if previous { writer.member("previous", true) }
            if commitTime { writer.member("commit_time", true) }
        }
        var decoder = FlightBatchDecoder()
        var formatter: ArrowJSONFormatter?
        for try await message in try await client.doGet(FlightTicket(ticket)) {
            received()
            if let batch = try decoder.decode(message), batch.rowCount > 0 {
                let lines = formatter ?? ArrowJSONFormatter(schema: batch.schema)
                formatter = lines
                try StandardOutput.write(Data(lines.lines(of: position.take(batch)).utf8))
            }
            let progress = try? JSONValue(parsing: message.appMetadata, subject: "the progress")
            if let index = progress?["snapshot"]?.integerValue { position.beginSnapshot(at: index) }
            if let changed = progress?["columns_changed"]?.integerValue {
                return position.complete(through: changed)
            }
            if let index = progress?["index"]?.integerValue { position.complete(through: index) }
        }
    }
}

/// Which changes have been printed. A stream can break within a log entry, but resumes only between entries.
private struct ChangePosition {
    /// Whether a node has reported a position.
    private(set) var hasBegun = false
    /// All rows up to this index are printed; `nil` until the node has chosen the start.
    private var index: Int64?
    /// The rows after `index` that are printed: the number for each log index.
    private var printed: [Int64: Int] = [:]
    /// How many rows the current stream will repeat.
    private var repeatedCount = 0

    /// The index of a snapshot of which only some rows are printed.
    private var snapshotIndex: Int64?

    init(after index: Int64?) { self.index = index }

    mutating func beginSnapshot(at index: Int64) { (hasBegun, snapshotIndex) = (true, index) }

    /// Returns the index of an incomplete snapshot. It can't be resumed, so its printed rows are void.
    mutating func abandonSnapshot() -> Int64? {
        if snapshotIndex != nil { printed = [:] }
        return snapshotIndex.take()
    }

    /// Returns the index after which a new stream begins.
    mutating func resume() -> Int64? {
        repeatedCount = printed.values.reduce(0, +)
        return index
    }

    /// Returns the rows of a batch that aren't printed yet.
    mutating func take(_ batch: ArrowRecordBatch) -> ArrowRecordBatch {
        let skippedCount = min(repeatedCount, batch.rowCount)
        repeatedCount -= skippedCount
        if let indices = batch.column("_index") {
            for row in skippedCount..<batch.rowCount {
                printed[Int64(clamping: indices.uint64(at: row)), default: 0] += 1
            }
        }
        return batch.slice(offset: skippedCount, length: batch.rowCount - skippedCount)
    }

    mutating func complete(through index: Int64) {
        (hasBegun, snapshotIndex) = (true, nil)
        self.index = index
        printed = printed.filter { $0.key > index }
    }
}
