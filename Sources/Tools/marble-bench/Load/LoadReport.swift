import Foundation
import MarbleFlight
import NIOCore

/// A load's result as it is printed. Benchmarks/README.md holds the meaning of the JSON's keys.
struct LoadReport: Encodable {
    /// What the operations of a load are.
    enum Operation: String, Encodable {
        case message, call, entry

        fileprivate var plural: String {
            switch self {
            case .message: "messages"
            case .call: "calls"
            case .entry: "entries"
            }
        }
    }

    let operation: Operation
    let clients: Int
    let inFlight: Int?
    let connections: Int
    let payloadBytes: Int
    let scheduledPerS: Double?
    let seconds: Double
    let completed: Int
    let completedTotal: Int
    let errors: Int
    let firstError: String?
    let messagesPerS: Double?
    let callsPerS: Double?
    let entriesPerS: Double?
    let p50Us: Double
    let p99Us: Double
    let p999Us: Double
    private var rate: Double { Double(completed) / seconds }

    init(
        _ operation: Operation, _ meter: LoadMeter, options: LoadOptions, clients: Int,
        inFlight: Int?, scheduledPerSecond: Double?
    ) {
        self.operation = operation
        self.clients = clients
        self.inFlight = inFlight
        connections = options.connections
        payloadBytes = options.payload
        scheduledPerS = scheduledPerSecond
        // Late operations of an open loop count, and with them the time that they took.
        let end = scheduledPerSecond == nil ? meter.end : max(meter.end, meter.lastCompletion)
        seconds = Double((end - meter.begin).nanoseconds) / 1e9
        completed = meter.completedCount
        completedTotal = meter.completedTotalCount
        errors = meter.errorCount
        firstError = meter.firstError.map { "\($0)" }
        let rate = Double(completed) / seconds
        messagesPerS = operation == .message ? rate : nil
        callsPerS = operation == .call ? rate : nil
        entriesPerS = operation == .entry ? rate : nil
        p50Us = meter.latency(percentile: 50)
        p99Us = meter.latency(percentile: 99)
        p999Us = meter.latency(percentile: 99.9)
    }

    /// Prints one line. Throws where there is nothing to tell but an error.
    func printed(asJSON: Bool) throws {
        guard completed > 0 else {
            throw BenchError(
                "no \(operation.rawValue) was completed in \(seconds) s: "
                    + (firstError ?? "the server didn't respond; check its log"))
        }
        guard asJSON else { return printLine(text) }
        try printJSON(self)
    }

    private var text: String {
        let megabytes = rate * Double(payloadBytes) / 1e6
        var line = "\(Int(rate)) \(operation.plural)/s, \(Int(megabytes)) MB/s"
        line += "; latency in µs: p50 \(Int(p50Us)), p99 \(Int(p99Us)), p99.9 \(Int(p999Us))"
        if errors > 0 { line += "; \(errors) errors, the first: \(firstError ?? "unknown")" }
        return line
    }
}
