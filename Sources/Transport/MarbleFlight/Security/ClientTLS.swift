import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A client's TLS: loaded by the first connection, and brought up to date by each.
final class ClientTLS: Sendable {
    let configuration: FlightClientTLS
    private let logger: Logger
    private let state = NIOLockedValueBox<ReloadedValue<TLSContext>?>(nil)

    init(_ configuration: FlightClientTLS, logger: Logger) {
        self.configuration = configuration
        self.logger = logger
    }

    /// What the next connection uses, or the ``FlightError`` that says which file can't be used.
    func context(on eventLoop: any EventLoop) -> EventLoopFuture<TLSContext> {
        if let loaded = state.withLockedValue({ $0 }), configuration.paths.isEmpty {
            return eventLoop.makeSucceededFuture(loaded.current)
        }
        return NIOThreadPool.singleton.runIfActive(eventLoop: eventLoop) { [self] in
            // Under the lock: only new connections need it, so that they alone wait.
            try state.withLockedValue { loaded in
                if let loaded {
                    loaded.reloadIfChanged(settled: false)
                    return loaded.current
                }
                let configuration = configuration
                let logger = logger
                let first = try ReloadedValue(
                    "TLS certificate", paths: configuration.paths, logger: logger
                ) {
                    try configuration.makeContext(logger)
                }
                loaded = first
                return first.current
            }
        }
    }

    /// The name that is sent to the server (SNI) and that its certificate must have; `nil` for an IP address,
    /// which is checked itself.
    func serverName(_ host: String) -> String? {
        let name = configuration.serverName ?? host
        let isAddress = (try? SocketAddress(ipAddress: name, port: 0)) != nil
        return isAddress ? nil : name
    }
}
