internal import Foundation
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleStore
internal import NIOCore

extension DatabaseFlightService {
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
        try reader.finish()
        let command = try database.pinCommand(
            for: .seconds(min(seconds, Int64(UInt32.max))), extending: extended,
            purpose: isFlight ? .flight : purpose)
        let result = try await commit(command)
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
        try reader.finish()
        guard let index = given else { throw reader.missing("index") }
        if let read {
            if database.noteRead(read, ofFlightAt: index) { releaseAfterGracePeriod(index) }
        } else {
            try await commit(try database.unpinCommand(index: index, purpose: purpose))
        }
        return JSONWriter.object { $0.member("index", index) }
    }

    private func releaseAfterGracePeriod(_ index: UInt64) {
        Task { [weak self] in
            try? await Task.sleep(for: Self.flightGracePeriod)
            guard let self, database.isReleasedWhenRead(index) else { return }
            // If this fails, the pin expires.
            _ = try? await commit(try database.unpinCommand(index: index))
        }
    }

    /// Reports to the leader that a request has been answered, if it is for an endpoint of a flight. Doesn't wait.
    func reportRead(_ request: ScanRequest, _ context: FlightCallContext) {
        guard let index = request.pinnedIndex, request.part != nil, !request.isExplained,
            database.isReleasedWhenRead(index)
        else { return }
        var read = ScanRequest(table: request.table)
        read.part = request.part
        let body = JSONWriter.object { writer in
            writer.member("index", index)
            writer.member("read", read.json)
        }
        Task {
            // If this fails, as with a leader of an earlier release, the pin expires.
            _ = try? await performOnLeader(
                .unpin, FlightAction(type: ServerAction.unpin.rawValue, body: body), context)
        }
    }

    /// `compact`: `{"table"}` → `{"table", "index"}`. The files are merged beside other work.
    func compact(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        var reader = reader
        let givenName = try reader.string("table")
        try reader.finish()
        guard let name = givenName else { throw reader.missing("table") }
        let result = try await commit(try database.compactTableCommand(name: name))
        return JSONWriter.object { writer in
            writer.member("table", name)
            writer.member("index", result.index)
        }
    }

    /// Has all nodes keep the state of now, and waits until this one has it. Nil while not all nodes can.
    ///
    /// - Parameter index: of a state that is to be kept longer instead.
    func pinState(
        extending index: UInt64? = nil, for context: FlightCallContext
    ) async throws -> (index: UInt64, end: Date)? {
        guard database.membersHave(.pins) else { return nil }
        let end = Date(timeIntervalSinceNow: TimeInterval(Self.pinSecondsDefault))
        func pin(isFlight: Bool) async throws -> [FlightResult] {
            let body = JSONWriter.object { writer in
                writer.member("seconds", Self.pinSecondsDefault)
                if let index { writer.member("index", index) }
                if isFlight { writer.member("flight", true) }
            }
            return try await performOnLeader(
                .pin, FlightAction(type: ServerAction.pin.rawValue, body: body), context)
        }
        let results: [FlightResult]
        do {
            results = try await pin(isFlight: true)
        } catch let error as FlightError where error.code == .invalidArgument {
            // A leader of an earlier release doesn't know the key.
            results = try await pin(isFlight: false)
        }
        let answer = try results.first.map { try JSONValue(parsing: $0.body, subject: "the pin") }
        guard let pinned = answer?["index"]?.integerValue else {
            throw FlightError(.internal, "the leader returned no pinned snapshot")
        }
        try await waitUntilApplied(UInt64(pinned))
        return (UInt64(pinned), end)
    }
}
