/// The compression of a call's messages on the wire.
///
/// Each message is compressed separately, and only if that makes it smaller. Compression runs on
/// the event loop and costs time for every byte, so use it for slow links. For record batches,
/// prefer Arrow's own compression (LZ4 or ZSTD; see
/// ``FlightWriter/begin(_:descriptor:compression:)``) if both sides support it.
///
/// Source: gRPC, `doc/compression.md` and `PROTOCOL-HTTP2.md`, "Message-Encoding". The raw value is
/// the encoding's name on the wire.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightCompression: String, Sendable, Hashable, CaseIterable {
    /// No compression.
    case identity
    /// The zlib format of RFC 1950.
    case deflate
    /// The gzip format of RFC 1952.
    case gzip
}

extension FlightCompression {
    /// The value of `grpc-accept-encoding`: all that this side can read.
    static let accepted = allCases.map(\.rawValue).joined(separator: ",")

    /// Whether a peer whose `grpc-accept-encoding` values these are can read it.
    func isAccepted(by values: [String]) -> Bool {
        self == .identity
            || values.contains { value in
                value.split(separator: ",").contains { $0.trimmingSpaces() == rawValue }
            }
    }
}

extension Substring {
    /// Without spaces and tabs at its ends.
    func trimmingSpaces() -> Substring {
        let isSpace = { (character: Character) in character == " " || character == "\t" }
        var rest = drop(while: isSpace)
        while let last = rest.last, isSpace(last) { rest.removeLast() }
        return rest
    }
}
