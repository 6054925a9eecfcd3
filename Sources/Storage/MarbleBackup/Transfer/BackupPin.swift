import Foundation
import MarbleFlight
import MarbleJSON
import MarbleRaft
import NIOCore

/// The pinned snapshot that a backup copies. It is renewed in the background until it is released.
struct BackupPin: Sendable {
    let index: RaftIndex
    /// The snapshot contains no write from after this time.
    let time: Date
    private let source: BackupSource
    private let endpoints: [String]
    private let renewal: Task<Void, Never>

    /// The pin of a killed command expires after this many seconds.
    private static let lifetimeSeconds = 600
    private static let renewalInterval = Duration.seconds(100)

    /// Pins the current state through `client`.
    init(through client: FlightClient, of source: BackupSource, endpoints: [String]) async throws {
        let answer = try await Self.act(
            "pin", JSONWriter.object { $0.member("seconds", Self.lifetimeSeconds) }, client)
        guard let index = answer["index"]?.index else { throw BackupSource.misunderstood }
        self.index = index
        self.source = source
        self.endpoints = endpoints
        time = Date()
        let body = JSONWriter.object { writer in
            writer.member("seconds", Self.lifetimeSeconds)
            writer.member("index", index)
        }
        renewal = Task {
            while (try? await Task.sleep(for: Self.renewalInterval)) != nil {
                await Self.send("pin", body, toAnyOf: endpoints, source)
            }
        }
    }

    func release() async {
        renewal.cancel()
        let body = JSONWriter.object { $0.member("index", index) }
        await Self.send("unpin", body, toAnyOf: endpoints, source)
    }

    /// If all nodes fail, the pin expires, which the transfer notices when it needs the pin.
    private static func send(
        _ action: String, _ body: ByteBuffer, toAnyOf endpoints: [String], _ source: BackupSource
    ) async {
        for endpoint in endpoints {
            let answer = try? await source.call(endpoint) { try await act(action, body, $0) }
            if answer != nil { return }
        }
    }

    /// Calls `pin_backup` or `unpin_backup`, or the general action if the leader's release has no pins for backups.
    private static func act(
        _ action: String, _ body: ByteBuffer, _ client: FlightClient
    ) async throws -> JSONValue {
        do {
            return try await client.act(action + "_backup", body)
        } catch let error as FlightError where error.code == .unimplemented {
            return try await client.act(action, body)
        }
    }
}
