import Foundation
import MarbleServer

/// A private directory in `TMPDIR`. It is also removed if a signal stops the process.
final class ScratchDirectory {
    let path: String
    private var sources: [any DispatchSourceSignal] = []

    private static let signals: [Int32] = [SIGINT, SIGTERM, SIGHUP]

    init(prefix: String) throws {
        let parent: String =
            ProcessInfo.processInfo.environment["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 }
            ?? "/tmp"
        let path: String = "\(parent)/\(prefix)-\(UUID().uuidString)"
        self.path = path
        // The task that uses the directory blocks its thread, so the handlers need another.
        for number in Self.signals {
            // A signal that the caller ignores, as `nohup` does, must not stop the process.
            guard signal(number, SIG_IGN) == nil else { continue }
            let source = DispatchSource.makeSignalSource(signal: number, queue: .global())
            source.setEventHandler { @Sendable in
                Self.remove(path)
                _exit(128 + number)
            }
            source.resume()
            sources.append(source)
        }
        guard mkdir(path, 0o700) == 0 else {
            throw ServerError(
                .process,
                "cannot create a temporary directory in \(parent): \(String(cString: strerror(errno))); set TMPDIR to a writable directory"
            )
        }
    }

    /// Removes the directory with its content.
    func remove() { Self.remove(path) }

    private static let removal: NSLock = NSLock()

    private static func remove(_ path: String) {
        removal.withLock {
            // After the rename, no other thread can add a file.
            let doomed: String = path + ".removed"
            guard rename(path, doomed) == 0 else { return }
            try? FileManager.default.removeItem(atPath: doomed)
        }
    }
}
