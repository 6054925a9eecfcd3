internal import Foundation
internal import MarbleDB
internal import Synchronization

/// One child process for a connector. Its crash or its memory ends that process, and not the node.
final class ConnectorChild: Sendable {
    private let process: Process = Process()
    /// Nil once it is closed.
    private let input: Mutex<FileHandle?>
    private let output: FileHandle
    private let exits: AsyncStream<Void>
    private let stopTime: Mutex<ContinuousClock.Instant?> = Mutex(nil)

    /// The process gets no other variables, which may have the node's keys.
    private static let inheritedVariables: [String] = [
        "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", "TMPDIR", "TZDIR", "SSL_CERT_FILE", "SSL_CERT_DIR",
        "MARBLE_LIBPQ_PATH",
        "MARBLE_LIBRDKAFKA_PATH", "MARBLE_LIBAVRO_PATH", "MARBLE_LIBCURL_PATH",
    ]
    /// A process that sends nothing for so many seconds, or doesn't stop within them, is killed.
    private static let patienceSeconds: Int = 8

    init(program: String, _ order: ConnectorOrder) throws {
        process.executableURL = URL(fileURLWithPath: program)
        process.arguments = ["connector", order.connector.noun, "--", order.connector.name]
        process.environment = ProcessInfo.processInfo.environment.filter {
            Self.inheritedVariables.contains($0.key)
        }
        let (exits, exit) = AsyncStream.makeStream(of: Void.self)
        process.terminationHandler = { _ in exit.finish() }
        let line = try JSONEncoder().encode(order) + [UInt8(ascii: "\n")]
        let (writer, reader, output) = try ChildPipes.launch(process)
        input = Mutex(writer)
        (self.output, self.exits) = (output, exits)
        // The reader stays open until the order is written, so that a dead process can't raise `SIGPIPE`.
        DispatchQueue.global().async { [self] in
            input.withLock { try? $0?.write(contentsOf: line) }
            try? reader.close()
        }
    }

    /// Passes on the output until the process ends, which a cancellation causes.
    ///
    /// - Returns: how it has ended; nil if it has exited with 0.
    func follow(_ receive: @escaping @Sendable (ConnectorOutput) -> Void) async -> String? {
        let isKilled: Bool = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                Thread.detachNewThread { continuation.resume(returning: self.read(receive)) }
            }
        } onCancel: {
            stopTime.withLock { $0 = .now }
            DispatchQueue.global().async { self.closeInput() }
        }
        await Task { for await _ in exits {} }.value
        closeInput()
        try? output.close()
        if isKilled { return "its process has stopped responding, and was killed" }
        guard process.terminationStatus != 0 else { return nil }
        return
            "its process has ended with \(process.terminationReason == .uncaughtSignal ? "signal" : "exit code") \(process.terminationStatus)"
    }

    private func closeInput() { try? input.withLock { $0.take() }?.close() }

    /// Blocks until the output ends. Returns whether it had to kill the process.
    private func read(_ receive: (ConnectorOutput) -> Void) -> Bool {
        var (pending, silentCount): (Data, Int) = (Data(), 0)
        while true {
            var descriptor = pollfd(fd: output.fileDescriptor, events: Int16(POLLIN), revents: 0)
            let count = poll(&descriptor, 1, 1000)
            // Counting instead of reading a clock spares the process if the node itself was frozen.
            if count >= 0 { silentCount = count == 0 ? silentCount + 1 : 0 }
            let isOverdue =
                stopTime.withLock { $0.map { .now - $0 > .seconds(Self.patienceSeconds) } } == true
            if silentCount >= Self.patienceSeconds || isOverdue {
                if process.isRunning { kill(process.processIdentifier, SIGKILL) }
                return true
            }
            guard count > 0 else { continue }
            let bytes = output.availableData
            guard !bytes.isEmpty else { return false }
            pending += bytes
            while let end = pending.firstIndex(of: UInt8(ascii: "\n")) {
                if let message = try? JSONDecoder().decode(
                    ConnectorOutput.self, from: pending[..<end])
                {
                    receive(message)
                }
                pending = Data(pending[(end + 1)...])
            }
        }
    }
}
