internal import Foundation
internal import MarbleDB
internal import MarbleJSON
internal import NIOCore

/// The actions that pin and release snapshots. They run on the leader.
struct PinActions: Sendable {
    let database: Database
    let writes: WriteService
    let owners: PinOwners

    /// How long a state is kept if nobody says it, and for flights with several endpoints.
    static let pinSecondsDefault: Int64 = 300

    /// How long a flight's pin outlives its last read, so that a client can retry a stream that broke near its end.
    private static let flightGracePeriod = Duration.seconds(3)

    /// `pin` and `pin_backup`: `{"seconds", "index"}` → `{"index", "until"}`. A node that plans a flight adds `"flight": true`.
    func pin(_ reader: JSONObjectReader, purpose: PinPurpose) async throws -> ByteBuffer {
        var reader = reader
        let seconds = try reader.count("seconds") ?? Self.pinSecondsDefault
        let extended = try reader.count("index").map(UInt64.init)
        let isFlight = try reader.bool("flight") ?? false
        let owner: String? = try reader.string(PinOwners.key)
        try reader.finish()
        let command = try database.commands.pinCommand(
            for: .seconds(min(seconds, Int64(UInt32.max))), extending: extended,
            purpose: isFlight ? .flight : purpose)
        let result = try await writes.commit(command)
        if let owner, extended == nil { owners.add(result.index, of: owner) }
        let end = Date(timeIntervalSinceNow: TimeInterval(seconds))
        return JSONWriter.object { writer in
            writer.member("index", extended ?? result.index)
            writer.member("until", end.formatted(.iso8601))
        }
    }

    /// `unpin` and `unpin_backup`: `{"index"}` → `{"index"}`.
    ///
    /// A node that has served an endpoint of a flight adds its ticket as `"read"`. The pin is then released after the last one.
    func unpin(_ reader: JSONObjectReader, purpose: PinPurpose) async throws -> ByteBuffer {
        var reader = reader
        let given = try reader.count("index").map(UInt64.init)
        let read = try reader.string("read").map { try ScanRequest(json: ByteBuffer(string: $0)) }
        let owner: String? = try reader.string(PinOwners.key)
        try reader.finish()
        guard let index = given else { throw reader.missing("index") }
        if let owner { try owners.check(index, belongsTo: owner) }
        if let read {
            if database.pins.noteRead(read, ofFlightAt: index) { releaseAfterGracePeriod(index) }
        } else {
            try await writes.commit(
                try database.commands.unpinCommand(index: index, purpose: purpose))
        }
        return JSONWriter.object { $0.member("index", index) }
    }

    private func releaseAfterGracePeriod(_ index: UInt64) {
        Task { [weak writes] in
            try? await Task.sleep(for: Self.flightGracePeriod)
            guard let writes, writes.database.pins.isReleasedWhenRead(index) else { return }
            // If this fails, the pin expires.
            _ = try? await writes.commit(try writes.database.commands.unpinCommand(index: index))
        }
    }

}
