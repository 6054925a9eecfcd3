internal import Foundation
internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// The actions by which one caller pins and releases snapshots.
struct PinActions: Sendable {
    let engine: Engine
    let context: FlightCallContext

    /// How long a state is kept if nobody says it, and for flights with several endpoints.
    static let pinSecondsDefault: Int64 = 300

    /// `pin` and `pin_backup`: `{"seconds", "index"}` → `{"index", "until"}`. A node that plans a flight adds `"flight": true`.
    func pin(_ reader: inout JSONObjectReader, purpose: PinPurpose) async throws -> ByteBuffer {
        let seconds = try reader.count("seconds") ?? Self.pinSecondsDefault
        let extended = try reader.count("index").map(UInt64.init)
        let isFlight = try reader.bool("flight") ?? false
        let owner: String? = try reader.string("owner")
        try reader.finish()
        let index: UInt64 = try await pin(
            for: seconds, extending: extended, isFlight ? .flight : purpose, owner: owner)
        let end = Date(timeIntervalSinceNow: TimeInterval(seconds))
        return JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("until", end.formatted(.iso8601))
        }
    }

    /// `unpin` and `unpin_backup`: `{"index"}` → `{"index"}`.
    ///
    /// A node that has served an endpoint of a flight adds its ticket as `"read"`. The pin is then released after the last one.
    func unpin(_ reader: inout JSONObjectReader, purpose: PinPurpose) async throws -> ByteBuffer {
        let given = try reader.count("index").map(UInt64.init)
        let read = try reader.string("read").map { try ScanRequest(json: ByteBuffer(string: $0)) }
        let owner: String? = try reader.string("owner")
        try reader.finish()
        guard let index = given else { throw reader.missing("index") }
        try await unpin(index, purpose, owner: owner, read: read)
        return JSONWriter.object { $0.member("index", index) }
    }

    /// Returns the index of the pinned snapshot.
    func pin(
        for seconds: Int64, extending index: UInt64?, _ purpose: PinPurpose, owner: String? = nil
    ) async throws -> UInt64 {
        let owner: String? = (knowsOwners ? restrictedName : nil) ?? owner
        return try await apply(
            .pin(seconds: seconds, extending: index, purpose: purpose, owner: owner))
    }

    func unpin(
        _ index: UInt64, _ purpose: PinPurpose, owner: String? = nil, read: ScanRequest? = nil
    ) async throws {
        guard knowsOwners || restrictedName == nil else {
            throw FlightError(
                .failedPrecondition,
                "a caller that is limited to some schemas and tables can release a pin only once all nodes run this version; upgrade the others, or let the pin expire",
                reason: .upgradeRequired)
        }
        _ = try await apply(
            .unpin(index: index, purpose: purpose, owner: restrictedName ?? owner, read: read))
    }

    /// A caller with grants may release only its own pins.
    private var restrictedName: String? {
        TableAccess(context.identity, engine.node.database).restrictedName
    }
    private var knowsOwners: Bool { engine.node.database.membersHave(.sqlObjects) }

    private func apply(_ change: CatalogChange) async throws -> UInt64 {
        try await engine.catalog.apply(change, isForwarded: context.isForwarded).index
    }
}
