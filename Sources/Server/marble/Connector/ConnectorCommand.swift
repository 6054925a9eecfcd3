import ArgumentParser
import Foundation
import MarbleConnector
import MarbleDB
import MarbleEnvironment
import MarbleFlight
import MarbleServer
import NIOConcurrencyHelpers

/// The process in which a node runs a declared source or sink; not for people.
struct ConnectorCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "connector", abstract: "Runs a source or sink for a node.",
        shouldDisplay: false)

    /// The role and the name only label the process in listings.
    @Argument var label: [String]

    /// A library may block for longer. Exiting is safe at any time.
    private static let stopSeconds: Double = 5
    private static let outputLock: NIOLock = NIOLock()

    static func send(_ output: ConnectorOutput) {
        guard let line = try? JSONEncoder().encode(output) else { return }
        outputLock.withLock {
            try? FileHandle.standardOutput.write(contentsOf: line + [UInt8(ascii: "\n")])
        }
    }

    func run() async throws {
        // A terminal sends it to the node too, which then stops this process in order.
        signal(SIGINT, SIG_IGN)
        guard let line = readLine() else { return }
        let order = try JSONDecoder().decode(ConnectorOrder.self, from: Data(line.utf8))
        let work = Task { await ConnectorWork(order).run() }
        Thread.detachNewThread {
            while readLine() != nil {}
            work.cancel()
            Thread.sleep(forTimeInterval: Self.stopSeconds)
            Self.end(order)
        }
        // The limit applies to each arena, and librdkafka has a thread for every broker.
        FlightAllocator.limitFreedMemory(
            byteCountMax: order.connector.system == "kafka"
                ? 32 << 20 : order.memoryByteCountMax / 8)
        Self.watchMemory(byteCountMax: order.memoryByteCountMax)
        await work.value
        Self.end(order)
    }

    /// The node may have had no time to remove the socket. The threads of a library could block an orderly exit.
    private static func end(_ order: ConnectorOrder) -> Never {
        if let path = order.socketPath {
            unlink(path)
            rmdir(URL(fileURLWithPath: path).deletingLastPathComponent().path)
        }
        _exit(0)
    }

    /// Also sends the heartbeats, from a thread that no work can delay.
    private static func watchMemory(byteCountMax: Int) {
        OutOfMemoryKiller.preferThisProcess()
        Thread.detachNewThread {
            for count in 1... {
                Thread.sleep(forTimeInterval: 0.1)
                if count.isMultiple(of: 10) { send(.heartbeat) }
                guard ProcessMemory.anonymousByteCount ?? 0 > byteCountMax else { continue }
                send(
                    .event(
                        .failed(
                            "its process needs more than \(byteText(byteCountMax)) of memory; raise the setting connector_memory_bytes"
                        )))
                _exit(0)
            }
        }
    }
}
