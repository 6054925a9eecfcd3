import MarbleJSON

/// A certificate chain, a key or trusted roots as PEM (RFC 7468).
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightPEM: Sendable, Hashable {
    /// The path of a PEM file. When the file changes, new connections use the new content.
    case file(String)
    /// The PEM text itself.
    case bytes([UInt8])
}

extension FlightPEM: CustomStringConvertible {
    /// A description of the source, which never includes the content.
    public var description: String {
        switch self {
        case .file(let path): path
        case .bytes(let bytes): "PEM of \(bytes.count) bytes"
        }
    }
}

extension FlightPEM {
    /// The longest file that is read. Chains and bundles of roots are smaller; a longer file means a wrong
    /// path.
    private static let byteCountMax = 4 << 20

    var path: String? {
        guard case .file(let path) = self else { return nil }
        return path
    }

    /// Blocking.
    func read() throws(FlightError) -> [UInt8] {
        switch self {
        case .file(let path):
            // The text around the PEM blocks may be in any encoding.
            try WatchedFile.read(
                path, byteCountMax: Self.byteCountMax, SavedText.withoutMark)
        case .bytes(let bytes): bytes
        }
    }
}
