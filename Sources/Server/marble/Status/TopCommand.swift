import ArgumentParser
import Foundation
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import MarbleServer

struct TopCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract: "Shows live activity for every node until Ctrl-C.")

    @OptionGroup var cluster: ClusterAddress

    @Option(help: ArgumentHelp("The sampling interval.", valueName: "seconds"))
    var interval = 2.0

    @Option(help: ArgumentHelp("Exit after this many samples.", valueName: "number"))
    var count: Int?

    @Flag(help: "Print one line of JSON per sample.")
    var json = false

    @OptionGroup(title: "TLS and credentials") var access: ClientAccess

    func validate() throws {
        guard interval >= 0.1, interval <= 3600 else {
            throw ValidationError("--interval must be from 0.1 to 3600 seconds")
        }
        guard count ?? 1 > 0 else { throw ValidationError("--count must be at least 1") }
    }

    func run() async throws {
        let client = try access.configuration()
        let isTerminal = isatty(STDOUT_FILENO) == 1 && !json
        var before: (look: ClusterExamination, time: ContinuousClock.Instant)?
        var lookCount = 0
        while lookCount < count ?? .max {
            // Any node that is left can say how the others do.
            let overview = try await overview(client, before?.look.overview)
            let look = await ClusterExamination.fetch(overview, client)
            let time = ContinuousClock.now
            if let before {
                let rates = ClusterRates(
                    before.look.metrics, look.metrics,
                    seconds: (time - before.time) / .seconds(1))
                let text = json ? Self.json(overview, rates) : Self.text(overview, rates)
                try StandardOutput.line(isTerminal ? "\u{1B}[H\u{1B}[J\(text)" : text)
                lookCount += 1
            } else if isTerminal {
                try StandardOutput.line("\u{1B}[H\u{1B}[Jsampling for \(interval) s …")
            }
            before = (look, time)
            guard lookCount < count ?? .max else { return }
            try await Task.sleep(for: .seconds(interval))
        }
    }

    private func overview(
        _ client: FlightClientConfiguration, _ last: ClusterOverview?
    ) async throws(ServerError) -> ClusterOverview {
        do {
            return try await ClusterOverview.fetch(from: cluster.available(client), client)
        } catch {
            for node in last?.nodes ?? [] {
                if let found = try? await ClusterOverview.fetch(from: node.member.endpoint, client)
                {
                    return found
                }
            }
            throw error
        }
    }

    private static func text(_ overview: ClusterOverview, _ rates: ClusterRates) -> String {
        var rows = [
            [
                "NODE", "ENDPOINT", "ROLE", "CALLS/S", "ENTRIES/S", "IN/S", "OUT/S", "SYNC", "LAG",
                "MERGING", "MEMORY", "DISK FREE",
            ]
        ]
        for node in overview.nodes {
            let rate = rates.nodes[node.member.nodeID]
            func number(_ key: String) -> String { rate?[key].map(count) ?? "-" }
            func bytes(_ key: String) -> String { rate?[key].map { byteText(Int($0)) } ?? "-" }
            rows.append([
                String(node.member.nodeID), node.member.endpoint,
                node.status.map(node.part) ?? (node.isReachable ? "refuses" : "unreachable"),
                number("calls_per_second"), number("entries_per_second"),
                bytes("received_bytes_per_second"), bytes("sent_bytes_per_second"),
                rate?["log_sync_seconds"].map(time) ?? "-",
                node.status.map { String(overview.lag($0)) } ?? "-", bytes("merging_bytes"),
                bytes("memory_bytes"), bytes("disk_free_bytes"),
            ])
        }
        var methods = [["METHOD", "CALLS/S", "MEAN", "OVER 1 S"]]
        for method in rates.methods {
            methods.append([
                method.name, count(method.callsPerSecond), time(method.meanSeconds),
                count(method.slowCallCount),
            ])
        }
        let clock = Date().formatted(date: .omitted, time: .standard)
        let title = ["cluster \(overview.clusterID)", clock, overview.shards?.summary]
            .compactMap(\.self).joined(separator: ", ")
        let balance = [overview.shards?.balance?.summary].compactMap(\.self)
        rows = overview.addingShardColumns(to: rows, after: "LAG")
        return
            ([title] + TextTable(rows: rows).lines + balance + [""]
            + TextTable(rows: methods).lines + overview.problems).joined(separator: "\n")
    }

    private static func count(_ number: Double) -> String {
        String(format: number > 0 && number < 9.95 ? "%.1f" : "%.0f", number)
    }

    private static func time(_ seconds: Double) -> String {
        seconds < 0.0995
            ? String(format: "%.2f ms", seconds * 1000)
            : seconds < 0.9995
                ? String(format: "%.0f ms", seconds * 1000) : String(format: "%.1f s", seconds)
    }

    private static func json(_ overview: ClusterOverview, _ rates: ClusterRates) -> String {
        JSONWriter.line { writer in
            writer.member("cluster_id", overview.clusterID)
            writer.member("unix_time_ms", Int64(Date().timeIntervalSince1970 * 1000))
            writer.member("nodes", objects: overview.nodes) { writer, node in
                writer.member("node_id", node.member.nodeID)
                writer.member("endpoint", node.member.endpoint)
                writer.member("reachable", node.status != nil)
                if let status = node.status {
                    writer.member("role", status.role)
                    if node.member.isWitness { writer.member("witness", true) }
                    writer.member("lag", overview.lag(status))
                }
                if let status = overview.ownStatus(node) {
                    overview.shards?.writeMembers(of: status, to: &writer)
                }
                for (key, value) in rates.nodes[node.member.nodeID]?.values ?? [] {
                    writer.key(key)
                    if let value { writer.value(value) } else { writer.null() }
                }
            }
            overview.shards?.write(to: &writer)
            writer.member("methods", objects: rates.methods) { writer, method in
                writer.member("method", method.name)
                writer.member("calls_per_second", method.callsPerSecond)
                writer.member("mean_seconds", method.meanSeconds)
                writer.member("slow_calls", method.slowCallCount)
            }
        }
    }
}
