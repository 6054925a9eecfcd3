internal import MarbleFlight

/// Limits the large results that are open at a time. Each retains its buffers until it has been read.
struct OpenResults: Sendable {
    static let refusal: FlightError = FlightError(
        .resourceExhausted,
        "too many cursors and large results are open on this node; close some or read them to their end and try again, or raise sql_memory_bytes",
        reason: .overloaded)

    static let refusalOfWrite: FlightError = FlightError(
        .resourceExhausted,
        "too many statements are changing many rows on this node; try again when some have ended, or raise sql_memory_bytes",
        reason: .overloaded)

    private let byteCountMax: Int
    private var results: [Int: (call: SQLCall, byteCount: Int)] = [:]

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    var isEmpty: Bool { results.isEmpty }

    /// Returns false if the memory, the caller's share or the connection's share is used up. No result is too large by itself.
    mutating func open(_ call: SQLCall, byteCount: Int) -> Bool {
        func used(by isCounted: (SQLCall) -> Bool) -> Int {
            results.values.reduce(0) { $0 + (isCounted($1.call) ? $1.byteCount : 0) }
        }
        guard used(by: { _ in true }) < byteCountMax,
            used(by: { $0.caller == call.caller }) < byteCountMax / 4 * 3,
            used(by: { $0.caller == call.caller && $0.connection == call.connection })
                < byteCountMax / 2
        else { return false }
        results[call.id] = (call, byteCount)
        return true
    }

    mutating func close(_ call: SQLCall) { results[call.id] = nil }
}
