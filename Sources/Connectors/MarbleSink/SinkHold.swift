internal import MarbleClient
internal import MarbleConnector
internal import MarbleFlight
internal import NIOCore

/// The cluster's record of a sink, which retains the changes after `delivered`.
struct SinkHold: Decodable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case id, table, delivered, offered, updates, deletes, appends, warning
        case warningIsNew = "warning_is_new"
        case hasUncheckedAging = "unchecked_aging"
    }

    let id: String
    /// The table's current name.
    let table: String
    /// The destination has stored at least this index.
    let delivered: UInt64
    /// The destination has stored at most this index.
    let offered: UInt64
    /// Whether the table is a view that is likely to update rows. A call that advances the hold omits this.
    var updates: Bool?
    /// The same for deletes.
    var deletes: Bool?
    /// The same for rows that may enter and leave the view between two refreshes without a `warning`.
    var hasUncheckedAging: Bool?
    /// What the sink of a view has declared.
    var appends: Bool?
    /// Why the destination may lack rows.
    var warning: String?
    /// Whether the warning arose after the last delivery that was confirmed before the call.
    var warningIsNew: Bool?
}

/// Calls the action `hold_changes`.
struct HoldCalls {
    private struct Request: Encodable {
        var name: String
        var table: String?
        var id: String?
        var delivered: UInt64?
        var offered: UInt64?
        var remove: Bool?
        var appends: Bool?
    }

    let name: String
    let cluster: ConnectorClient

    /// Nil if there is none.
    func current() async throws -> SinkHold? {
        PositionJSON.value(of: try await call(Request(name: name)))
    }

    func exists() async throws -> Bool { try await current() != nil }

    /// Returns the existing hold, or a new one.
    func acquire(table: String) async throws -> SinkHold {
        try await hold(Request(name: name, table: table))
    }

    /// Neither index decreases.
    func advance(_ id: String, delivered: UInt64, offered: UInt64) async throws -> SinkHold {
        try await hold(Request(name: name, id: id, delivered: delivered, offered: offered))
    }

    /// Tells the cluster whether expiry must wait for the sink's view.
    func declareKind(of hold: SinkHold, appends: Bool) async throws {
        guard hold.appends != appends else { return }
        do { _ = try await call(Request(name: name, id: hold.id, appends: appends)) } catch let
            error as FlightError
            where error.code == .invalidArgument || error.reason == .upgradeRequired
        {
            // A node has release 0.5. After its upgrade, expiry also waits for a sink without a declaration.
        }
    }

    func remove() async throws {
        _ = try await call(Request(name: name, remove: true))
        try await changeQuietRange { _ in nil }
    }

    func quietRange() async throws -> QuietRange? {
        try await cluster.position(name + QuietRange.suffix).value.flatMap {
            PositionJSON.value(of: $0)
        }
    }

    func recordQuiet(_ range: QuietRange) async throws {
        try await changeQuietRange { range.joined(to: $0) }
    }

    /// A position with another program's value remains.
    private func changeQuietRange(_ change: (QuietRange?) -> QuietRange?) async throws {
        var stored = try await cluster.position(name + QuietRange.suffix)
        let old: QuietRange? = stored.value.flatMap { PositionJSON.value(of: $0) }
        guard old != nil || stored.value == nil else { return }
        // A refusal, as at the limit for positions, must not stop the sink. The stored range remains true.
        try? await cluster.set(&stored, to: change(old).map { try PositionJSON.text(of: $0) })
    }

    private func hold(_ request: Request) async throws -> SinkHold {
        guard let hold: SinkHold = PositionJSON.value(of: try await call(request)) else {
            throw SinkLayout.malformed
        }
        return hold
    }

    private func call(_ request: Request) async throws -> String {
        let body = ByteBuffer(string: try PositionJSON.text(of: request))
        return String(
            buffer: try await cluster.client.result(
                of: "hold_changes", body, timeLimit: .seconds(30)))
    }
}
