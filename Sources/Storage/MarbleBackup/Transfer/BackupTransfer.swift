import Foundation
import MarbleCluster
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import MarbleStore
import NIOCore

/// Copies a pinned snapshot of a cluster into a backup location. If a node fails, the transfer resumes on the next one and
/// reuses the files that are already copied.
///
/// The snapshot file comes first. The table files that it references are then fetched as a lagging member fetches them.
struct BackupTransfer {
    let clusterID: String
    /// In the order in which they are tried.
    let endpoints: [String]
    let source: BackupSource
    /// The maximum bytes per second; `nil` for no limit.
    let byteRate: Int?
    let progress: @Sendable (TransferProgress) -> Void

    /// The backup fails if it receives nothing for this long.
    static let patience = Duration.seconds(60)
    private static let pause = Duration.milliseconds(500)

    typealias Result = (name: String, manifest: BackupManifest, newByteCount: UInt64)

    /// Throws if the cluster refuses to begin a backup.
    ///
    /// Its pin is not kept for the backup. An archiver that waits for a new location relies on the first backup being pinned after
    /// the location was initialized.
    func checkAccepted() async throws {
        var pace = TransferPace(byteRate: byteRate, show: progress)
        let pin: BackupPin = try await failingOver(&pace) { client, _ in
            try await newPin(through: client)
        }
        await pin.release()
    }

    func run(into directory: BackupDirectory) async throws -> Result {
        var pin: BackupPin?
        do {
            let result = try await copy(to: directory, &pin)
            await pin?.release()
            return result
        } catch {
            await pin?.release()
            throw error
        }
    }

    private func copy(to directory: BackupDirectory, _ pin: inout BackupPin?) async throws -> Result
    {
        let thread = BlockingThread(name: "marble-backup")
        var pace = TransferPace(byteRate: byteRate, show: progress)
        var newByteCount: UInt64 = 0
        var earlier: BackupWriter?
        return try await failingOver(&pace) { (client, pace) -> Result in
            let writer = try await begin(
                in: directory, at: client, after: earlier, &pin, thread, &pace)
            earlier = writer
            defer { newByteCount += writer.newByteCount }
            let files = try await thread.run { try writer.finishSnapshot() }
            pace.expect(files)
            try await fetch(files, to: writer, from: client, thread, &pace)
            let manifest = try await thread.run { try writer.finish() }
            return (writer.name, manifest, newByteCount + writer.newByteCount)
        }
    }

    /// Runs `body` with a client of one node after another, until it succeeds or no further attempt can.
    private func failingOver<Answer: Sendable>(
        _ pace: inout TransferPace,
        _ body: (FlightClient, inout TransferPace) async throws -> Answer
    ) async throws -> Answer {
        var attempt = 0
        var damagedEndpoints: Set<String> = []
        var damage: BackupError?
        while true {
            let endpoint = endpoints[attempt % endpoints.count]
            attempt += 1
            do {
                return try await source.call(endpoint) { client in
                    try await checkCluster(of: client)
                    return try await body(client, &pace)
                }
            } catch let error as FlightError where error.reason == .tableDamaged {
                // Another node may have the table intact, but waiting doesn't repair it.
                damagedEndpoints.insert(endpoint)
                damage = BackupError(error, at: endpoint)
                guard !damagedEndpoints.isSuperset(of: endpoints),
                    ContinuousClock.now - pace.lastTime < Self.patience
                else { throw BackupError(error, at: endpoint) }
            } catch let error as FlightError {
                guard Outage.isTransient(error) else { throw BackupError(error, at: endpoint) }
                // Another node may have what this one lacks: a file, or space for it.
                let isHopeless =
                    [.notFound, .resourceExhausted].contains(error.code)
                    && !pace.mayMiss(atNodes: endpoints.count)
                guard !isHopeless, ContinuousClock.now - pace.lastTime < Self.patience else {
                    var failure = BackupError(error, at: endpoint)
                    failure.message +=
                        error.code == .notFound
                        ? ". Repair or drop any damaged table that marble doctor names, and then run the command again"
                        : ". Run the command again to resume the backup"
                    // A node that is down must not hide why the others have refused.
                    if let damage {
                        failure.message += ". Another node reported: \(damage.message)"
                    }
                    throw failure
                }
            } catch let error as StoreError where error.code == .damaged {
                // Another node may have an intact copy.
                guard pace.mayMiss(atNodes: endpoints.count) else { throw error }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// A former member's address may belong to another cluster by now.
    private func checkCluster(of client: FlightClient) async throws {
        let status = try await client.act("status", ByteBuffer())
        guard status["cluster_id"]?.stringValue == clusterID else {
            throw FlightError(
                .unavailable, "the node does not belong to the cluster \"\(clusterID)\"")
        }
    }

    // MARK: The snapshot

    private func newPin(through client: FlightClient) async throws -> BackupPin {
        do {
            return try await BackupPin(through: client, of: source, endpoints: endpoints)
        } catch let error as FlightError where error.code == .unimplemented {
            throw Self.outdated(error)
        }
    }

    /// Fetches the snapshot file of `pin`, after creating the pin if there is none.
    private func begin(
        in directory: BackupDirectory, at client: FlightClient, after earlier: BackupWriter?,
        _ pin: inout BackupPin?, _ thread: BlockingThread, _ pace: inout TransferPace
    ) async throws -> BackupWriter {
        let pinned: BackupPin
        if let pin {
            pinned = pin
        } else {
            pinned = try await newPin(through: client)
            pin = pinned
        }
        let ticket = FlightTicket(JSONWriter.object { $0.member("backup", pinned.index) })
        var writer: BackupWriter?
        do {
            for try await part in try await client.doGet(ticket) {
                if let writer {
                    let body = part.dataBody
                    try await thread.run { try writer.append(body) }
                    try await pace.received(body.readableBytes)
                } else {
                    let summary = try Summary(part.appMetadata)
                    writer = try await thread.run {
                        try BackupWriter(
                            in: directory, index: summary.index, term: summary.term,
                            time: pinned.time, tables: summary.tables, after: earlier)
                    }
                }
            }
        } catch let error as FlightError {
            switch error.code {
            case .notFound:
                // The node has restarted and lost the pin, so the next attempt creates a new one.
                pin = nil
                await pinned.release()
            case .invalidArgument: throw Self.outdated(error)
            default: break
            }
            throw error
        }
        guard let writer else { throw BackupSource.misunderstood }
        return writer
    }

    private static func outdated(_ error: FlightError) -> FlightError {
        FlightError(
            .unimplemented,
            "the node is of a release without backups; upgrade it, or specify an upgraded node with --endpoint",
            cause: error)
    }

    /// The metadata that precedes the snapshot file.
    private struct Summary: Sendable {
        let index: UInt64
        let term: UInt64
        let tables: [(name: String, rowCount: Int)]

        init(_ json: ByteBuffer) throws {
            let value = try JSONValue(parsing: json, subject: "the node's response")
            guard let index = value["index"]?.index, let term = value["term"]?.index,
                let tables = value["tables"]?.arrayValue
            else { throw BackupSource.misunderstood }
            (self.index, self.term) = (index, term)
            self.tables = try tables.map { table in
                guard let name = table["table"]?.stringValue, let rowCount = table["rows"]?.index
                else { throw BackupSource.misunderstood }
                return (name, Int(rowCount))
            }
        }
    }

    // MARK: Table files

    /// Receives the next file while the previous one is checked and written.
    private func fetch(
        _ files: [RaftStateFile], to writer: BackupWriter, from client: FlightClient,
        _ thread: BlockingThread, _ pace: inout TransferPace
    ) async throws {
        var last: Task<Void, any Error>?
        var requests = FileRequests(files, from: client)
        defer { requests.cancel() }
        do {
            while let (file, parts) = try await requests.next() {
                let received = ReceivedTableFile(file)
                for try await part in parts {
                    try received.append(part.dataBody)
                    try await pace.received(part.dataBody.readableBytes)
                }
                if let last {
                    try await last.value
                    pace.finishFile()
                }
                last = Task { try await thread.run { try writer.write(received) } }
            }
            try await last?.value
        } catch {
            // The next attempt must not overlap with this write.
            _ = await last?.result
            throw error
        }
    }
}
