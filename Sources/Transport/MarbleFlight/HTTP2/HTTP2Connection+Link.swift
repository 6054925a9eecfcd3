import NIOCore
import NIOHTTP2

/// The frames of the link extension, which `docs/formats/flight.md` specifies.
extension HTTP2Connection {
    /// Starts the link once both ends have announced it.
    func negotiateLink() {
        guard link == nil, peer.supportsLink, let configuration = configuration.link else { return }
        link = LinkSender(configuration, on: eventLoop)
        reader.acceptLinkFrames()
        link?.start(&output)
    }

    func takeMark(windowByteCount: Int, roundTrip: TimeAmount) throws(HTTP2ConnectionError) {
        try limits.markCame()
        link?.hint(roundTrip: roundTrip)
        linkWindows.requested(windowByteCount)
        // The connection's window holds no memory: it is reopened as data arrives.
        window.grow(by: max(0, linkWindows.requestedGrowth - window.growth))
        if let increment = window.takeIncrement() { openWindow(of: .rootStream, by: increment) }
        output.write { $0.writeReceipt() }
        flush()
    }

    func takeReceipt() throws(HTTP2ConnectionError) {
        guard let link else { return }
        if try link.receiptCame(on: context?.channel, &output) { flush() }
        sendWaiting()
    }
}
