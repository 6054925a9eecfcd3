internal import CoreMetrics
internal import MarbleFlight
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The clients that have logged in, and the means to interrupt their statements.
final class OpenSessions: Sendable {
    final class Entry: Sendable {
        let key: CancelKey
        let socket: ClientSocket
        /// Nil once the session has ended.
        private let handler: NIOLockedValueBox<(@Sendable () -> Void)?> = NIOLockedValueBox({})

        fileprivate init(key: CancelKey, socket: ClientSocket) {
            (self.key, self.socket) = (key, socket)
        }

        func setInterrupt(_ interrupt: (@Sendable () -> Void)?) {
            handler.withLockedValue { $0 = interrupt }
        }

        fileprivate func interrupt() { handler.withLockedValue { $0 }?() }

        /// A single interruption could miss a statement that is about to begin.
        fileprivate func interruptUntilEnded() {
            guard let interrupt = handler.withLockedValue({ $0 }) else { return }
            interrupt()
            socket.guest.channel.eventLoop.scheduleTask(in: .milliseconds(200)) {
                self.interruptUntilEnded()
            }
        }
    }

    private let entries: NIOLockedValueBox<[Int32: Entry]> = NIOLockedValueBox([:])
    private let openCount: Meter
    private let loginCount: Counter

    init(metrics: any MetricsFactory) {
        openCount = Meter(label: "postgres_sessions", factory: metrics)
        loginCount = Counter(label: "postgres_logins", factory: metrics)
    }

    var sockets: [ClientSocket] { entries.withLockedValue { $0.values.map(\.socket) } }

    func add(_ socket: ClientSocket, pid: Int32, secretByteCount: Int) -> Entry {
        let secret = (0..<secretByteCount).map { _ in UInt8.random(in: .min ... .max) }
        let entry = entries.withLockedValue { entries in
            let entry = Entry(key: CancelKey(processID: pid, secret: secret), socket: socket)
            entries[pid] = entry
            openCount.set(entries.count)
            return entry
        }
        loginCount.increment()
        socket.guest.channel.closeFuture.whenComplete { _ in entry.interruptUntilEnded() }
        return entry
    }

    func remove(_ entry: Entry) {
        entry.setInterrupt(nil)
        entries.withLockedValue { entries in
            entries[entry.key.processID] = nil
            openCount.set(entries.count)
        }
    }

    func cancel(_ key: CancelKey) {
        guard let entry = entries.withLockedValue({ $0[key.processID] }),
            ConstantTime.equal(entry.key.secret, key.secret)
        else { return }
        entry.socket.cancelLookup()
        entry.interrupt()
    }
}
