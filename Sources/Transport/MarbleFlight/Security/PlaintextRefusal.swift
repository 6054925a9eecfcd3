import NIOCore
import NIOHPACK

/// Refuses each request that arrives without TLS at a server that requires TLS.
///
/// It answers the call, because a GOAWAY would make gRPC's clients connect again, without a pause, for as
/// long as the call may take.
struct PlaintextRefusal: HTTP2StreamOpener {
    func streamOpened(_ stream: HTTP2Stream, _ request: HPACKHeaders, endStream: Bool) {
        let isGRPC = request.first(name: "content-type").map(GRPCHeader.isGRPC) ?? false
        var headers: HPACKHeaders =
            isGRPC
            ? [":status": "200", "content-type": GRPCHeader.contentType] : [":status": "400"]
        if isGRPC {
            headers.add(
                contentsOf: HPACKHeaders(
                    status: FlightError(
                        .unavailable, "this server requires TLS: \(ConnectionRemedy.useTLS)")))
            // A negative value is gRPC's request not to retry.
            headers.add(name: GRPCHeader.retryPushback, value: "-1")
        }
        stream.refuse(headers, isComplete: endStream)
    }
}
