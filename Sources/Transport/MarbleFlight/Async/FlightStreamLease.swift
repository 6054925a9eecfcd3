import Logging
import NIOConcurrencyHelpers
import NIOCore

/// Notices when nobody can read or write a client's call any more.
///
/// Readers and writers of a call share one lease. Without it, a reader that is dropped in the middle of a
/// stream would leave the call open, and the server waiting, for as long as the connection is open.
final class FlightStreamLease: Sendable {
    private let bridge: FlightStreamBridge

    init(_ bridge: FlightStreamBridge) {
        self.bridge = bridge
    }

    deinit {
        let bridge = bridge
        bridge.stream.eventLoop.execute { bridge.wasDropped() }
    }
}

extension FlightStreamBridge {
    private enum Dropped {
        /// No write is lost without the program knowing.
        case inOrder
        case unfinishedWrite
        /// A complete write whose outcome isn't known yet.
        case finishedWrite(isReadingPaused: Bool)
        case failedWrite(FlightError)
    }

    /// The program has dropped all readers and writers of the call. A `DoPut` whose end was written goes on,
    /// as its data is complete; every other call is cancelled.
    fileprivate func wasDropped() {
        let dropped = state.withLockedValue { state -> Dropped in
            guard !state.isEndKnown, stream.method == .doPut || stream.method == .doExchange else {
                return .inOrder
            }
            if state.isClosed { return state.closing.map { .failedWrite($0) } ?? .inOrder }
            guard stream.method == .doPut, state.endRequested != nil else {
                return .unfinishedWrite
            }
            defer { state.isReadingPaused = false }
            state.isUnattended = true
            state.unread.removeAll()
            state.unreadByteCount = 0
            return .finishedWrite(isReadingPaused: state.isReadingPaused)
        }
        switch dropped {
        case .inOrder:
            stream.cancel()
        case .unfinishedWrite:
            logger?.warning(
                "an unfinished call was dropped and is cancelled, so written data may be lost; call finish(), or cancel() if this is intended",
                metadata: callMetadata)
            stream.cancel()
        case .finishedWrite(let isReadingPaused):
            if isReadingPaused { stream.resumeReading() }
        case .failedWrite(let error):
            logUnattended(error)
        }
    }

    /// A write failed whose outcome the program doesn't wait for.
    func logUnattended(_ error: FlightError) {
        logger?.warning(
            "a write failed and its result was never awaited, so written data may be lost; call finish() to receive the error",
            metadata: callMetadata.merging(["error": "\(error)"]) { $1 })
    }

    private var callMetadata: Logger.Metadata {
        ["method": "\(stream.method.rawValue)", "peer": "\(stream.peerName)"]
    }
}
