import Foundation
import MarbleCluster
import MarbleFlight
import MarbleJSON
import MarbleStore
import NIOCore

/// Copies a cluster's state into a directory of backups: from one node, and after a break from the next one, without what
/// has come by then.
///
/// The nodes keep the state meanwhile (`pin`). What isn't in tables' files comes as a snapshot, which names those; they
/// come as they do to a member that lacks them.
struct BackupTransfer {
    let directory: BackupDirectory
    /// The first one is asked first.
    let endpoints: [String]
    let source: BackupSource
    /// How many bytes may come in a second; nil for as many as can.
    let byteRate: Int?
    let progress: @Sendable (TransferProgress) -> Void

    /// A state that the nodes keep.
    private struct Pin {
        var index: UInt64
        var time: Date
        var renewed = ContinuousClock.now
    }

    /// A pin that nobody renews ends after so long.
    private static let pinSeconds = 600
    private static let pinRenewal = Duration.seconds(100)
    /// How long nothing may come before the backup is given up.
    static let patience = Duration.seconds(60)
    private static let pause = Duration.milliseconds(500)

    typealias Result = (name: String, manifest: BackupManifest, newByteCount: UInt64)

    func run() async throws -> Result {
        var pin: Pin?
        do {
            let result = try await copy(&pin)
            await release(pin)
            return result
        } catch {
            await release(pin)
            throw error
        }
    }

    private func copy(_ pin: inout Pin?) async throws -> Result {
        let thread = BlockingThread(name: "marble-backup")
        var pace = TransferPace(byteRate: byteRate, show: progress)
        var newByteCount: UInt64 = 0
        var attempt = 0
        var earlier: BackupWriter?
        while true {
            let endpoint = endpoints[attempt % endpoints.count]
            attempt += 1
            do {
                return try await source.call(endpoint) { client in
                    let writer = try await begin(at: client, after: earlier, &pin, thread, &pace)
                    earlier = writer
                    defer { newByteCount += writer.newByteCount }
                    let files = try await thread.run { try writer.finishSnapshot() }
                    pace.expect(files)
                    try await fetch(files, to: writer, from: client, &pin, thread, &pace)
                    let manifest = try await thread.run {
                        let manifest = try writer.finish()
                        try directory.removeUnused()
                        return manifest
                    }
                    return (writer.name, manifest, newByteCount + writer.newByteCount)
                }
            } catch let error as FlightError {
                guard Outage.isTransient(error) else { throw BackupError(error, at: endpoint) }
                // Another node may have what this one lacks: a file, or space for it.
                let isHopeless =
                    [.notFound, .resourceExhausted].contains(error.code)
                    && !pace.mayMiss(atNodes: endpoints.count)
                guard !isHopeless, ContinuousClock.now - pace.lastTime < Self.patience else {
                    var failure = BackupError(error, at: endpoint)
                    failure.message += ". What was copied stays: run the command again to go on"
                    throw failure
                }
            } catch let error as StoreError where error.code == .damaged {
                // Another node has a good one, or a crash has torn what came before it.
                guard pace.mayMiss(atNodes: endpoints.count) else { throw error }
            }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// Lets the nodes forget the state. If none can be reached, they do so by themselves.
    private func release(_ pin: Pin?) async {
        guard let pin else { return }
        for endpoint in endpoints {
            let answer = try? await source.call(endpoint) { client in
                try await act(onPin: "unpin", client) { $0.member("index", pin.index) }
            }
            if answer != nil { return }
        }
    }

    // MARK: The state

    /// Fetches the snapshot of the state that is kept, or of a new one.
    private func begin(
        at client: FlightClient, after earlier: BackupWriter?, _ pin: inout Pin?,
        _ thread: BlockingThread,
        _ pace: inout TransferPace
    ) async throws -> BackupWriter {
        let pinned: Pin
        if let pin {
            pinned = pin
        } else {
            let time = Date()
            let answer: JSONValue
            do {
                answer = try await act(onPin: "pin", client) {
                    $0.member("seconds", Self.pinSeconds)
                }
            } catch let error as FlightError where error.code == .unimplemented {
                throw Self.outdated(error)
            }
            guard let index = answer["index"]?.index else { throw BackupSource.misunderstood }
            pinned = Pin(index: index, time: time)
            pin = pinned
        }
        let ticket = FlightTicket(JSONWriter.object { $0.member("backup", pinned.index) })
        let directory = directory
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
            // The node was started since; it is one of the cluster's again.
            case .notFound: pin = nil
            case .invalidArgument: throw Self.outdated(error)
            default: break
            }
            throw error
        }
        guard let writer else { throw BackupSource.misunderstood }
        return writer
    }

    /// What it means that a node doesn't know what this command asks for.
    private static func outdated(_ error: FlightError) -> FlightError {
        FlightError(
            .unimplemented,
            "the node is of a release without backups: upgrade it, or name an upgraded one with --endpoint",
            cause: error)
    }

    /// What a node says of a state before it sends it.
    private struct Summary: Sendable {
        let index: UInt64
        let term: UInt64
        let tables: [(name: String, rowCount: Int)]

        init(_ json: ByteBuffer) throws {
            let value = try JSONValue(parsing: json, subject: "the node's answer")
            guard let index = value["index"]?.integerValue, let term = value["term"]?.integerValue,
                let tables = value["tables"]?.arrayValue, index >= 0, term >= 0
            else { throw BackupSource.misunderstood }
            (self.index, self.term) = (UInt64(index), UInt64(term))
            self.tables = try tables.map { table in
                guard let name = table["table"]?.stringValue,
                    let rowCount = table["rows"]?.integerValue
                else { throw BackupSource.misunderstood }
                return (name, Int(rowCount))
            }
        }
    }

    // MARK: Files

    /// Fetches tables' files. While one is checked and written, the next one comes.
    private func fetch(
        _ files: [RaftStateFile], to writer: BackupWriter, from client: FlightClient,
        _ pin: inout Pin?, _ thread: BlockingThread, _ pace: inout TransferPace
    ) async throws {
        var last: Task<Void, any Error>?
        do {
            for file in files {
                let received = try await receive(file, from: client, &pin, &pace)
                if let last {
                    try await last.value
                    pace.finishFile()
                }
                last = Task { try await thread.run { try writer.write(received) } }
            }
            try await last?.value
        } catch {
            // The next try begins when nothing is written any more.
            _ = await last?.result
            throw error
        }
    }

    /// Receives a table's file.
    private func receive(
        _ file: RaftStateFile, from client: FlightClient, _ pin: inout Pin?,
        _ pace: inout TransferPace
    ) async throws -> ReceivedTableFile {
        let received = ReceivedTableFile(file)
        for try await part in try await client.doGet(.stateFile(file, at: 0)) {
            try received.append(part.dataBody)
            try await pace.received(part.dataBody.readableBytes)
            if let index = pin?.index, let renewed = pin?.renewed, .now - renewed > Self.pinRenewal
            {
                pin?.renewed = .now
                // If the leader doesn't keep the state, others do for a while.
                _ = try? await act(onPin: "pin", client) { writer in
                    writer.member("seconds", Self.pinSeconds)
                    writer.member("index", index)
                }
            }
        }
        return received
    }

    /// Calls `pin_backup` or `unpin_backup`, or the general action if the leader's release has no pins for backups.
    private func act(
        onPin action: String, _ client: FlightClient, _ members: (inout JSONWriter) -> Void
    ) async throws -> JSONValue {
        let body = JSONWriter.object(members)
        do {
            return try await client.act(action + "_backup", body)
        } catch let error as FlightError where error.code == .unimplemented {
            return try await client.act(action, body)
        }
    }
}
