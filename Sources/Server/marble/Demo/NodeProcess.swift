import Foundation
import MarbleServer
import NIOConcurrencyHelpers

/// One `marble serve` that this process has started. It stops when this process ends, even by
/// `kill -9`, because its standard input ends then.
struct NodeProcess: Sendable {
    private struct State {
        var output: [UInt8] = []
        var isReady = false
        var ending: String?
        var processID: Int32 = 0
        /// Keeps the child's standard input open for as long as this process lives.
        var input: Pipe?
    }

    let number: Int
    let endpoint: String
    let executable: String
    let arguments: [String]
    let logPath: String
    private let state = NIOLockedValueBox(State())

    /// What a person types to run this node's program with those arguments.
    func commandLine(_ arguments: [String]) -> String {
        ([executable] + arguments).map { argument in
            argument.contains(where: { $0 == " " || $0 == "'" })
                ? "'" + argument.replacingOccurrences(of: "'", with: "'\\''") + "'" : argument
        }.joined(separator: " ")
    }

    var isReady: Bool { state.withLockedValue { $0.isReady } }
    /// Whether it was started and hasn't ended.
    var isRunning: Bool {
        state.withLockedValue { $0.processID > 0 && $0.ending == nil }
    }
    /// How it ended, for messages.
    var ending: String? { state.withLockedValue { $0.ending } }

    func start() throws(ServerError) {
        guard FileManager.default.createFile(atPath: logPath, contents: nil),
            let log = FileHandle(forWritingAtPath: logPath)
        else {
            throw ServerError(
                .process, "the log file \(logPath) can't be written; check the directory")
        }
        let process = Process()
        let input = Pipe()
        let output = Pipe()
        process.executableURL = URL(fileURLWithPath: executable)
        process.arguments = arguments + ["--stop-with-input"]
        process.standardInput = input
        process.standardOutput = output
        process.standardError = log
        process.terminationHandler = { process in
            let kind: String = process.terminationReason == .uncaughtSignal ? "signal" : "exit code"
            state.withLockedValue { $0.ending = "\(kind) \(process.terminationStatus)" }
        }
        do {
            try process.run()
        } catch {
            throw ServerError(.process, "\(executable) can't be started: \(error)", cause: error)
        }
        state.withLockedValue {
            $0.processID = process.processIdentifier
            $0.input = input
        }
        Thread.detachNewThread { readToEnd(output.fileHandleForReading) }
    }

    /// Blocks, because a `readabilityHandler` isn't safe on Linux: if its dispatch source is cancelled as the pipe hangs up,
    /// libdispatch can use freed memory (swift-corelibs-libdispatch, issue 949).
    private func readToEnd(_ output: FileHandle) {
        var bytes = [UInt8](repeating: 0, count: 4096)
        while true {
            let count: Int = read(output.fileDescriptor, &bytes, bytes.count)
            if count > 0 {
                received(bytes[..<count])
            } else if count == 0 || errno != EINTR {
                try? output.close()
                return
            }
        }
    }

    private func received(_ data: ArraySlice<UInt8>) {
        state.withLockedValue { state in
            guard !state.isReady else { return }
            state.output.append(contentsOf: data)
            state.isReady = state.output.starts(with: "ready ".utf8) && state.output.contains(0x0A)
        }
    }

    /// Sends the signal if the process still runs.
    func send(signal number: Int32) {
        state.withLockedValue { state in
            if state.ending == nil, state.processID > 0 { _ = kill(state.processID, number) }
        }
    }

    /// The last lines that the node wrote to its log.
    func logTail(lineCount: Int = 5) -> String {
        guard let data = FileManager.default.contents(atPath: logPath) else { return "" }
        return String(decoding: data, as: UTF8.self).split(separator: "\n").suffix(lineCount)
            .map { "  " + $0 }.joined(separator: "\n")
    }
}
