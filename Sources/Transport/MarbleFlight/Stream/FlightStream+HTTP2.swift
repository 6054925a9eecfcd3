import NIOCore

/// A call on an HTTP/2 stream.
extension FlightStream: HTTP2StreamUser {
    /// Handshakes and built-in methods are open to callers that are not authenticated.
    var windowBudget: BufferBudget? {
        if method == .handshake || !acceptsData { return nil }
        guard let server = limits.memory, server.payer(of: self) != .raft else {
            return limits.budget
        }
        return server.windows
    }

    var acceptsData: Bool { phase == .open && closeReason == nil }

    func readCompleted() {
        deliver()
        watchProgress()
    }

    func connectionWritabilityChanged(_ isWritable: Bool) {
        isChannelWritable = isWritable
        updateWritability()
    }

    func streamFailed(_ error: any Error) {
        transportFailed(error)
    }

    func streamEnded() {
        transportEnded()
        acceptor?.callEnded(self)
        acceptor = nil
        channel?.streamEnded(self)
        channel = nil
    }
}
