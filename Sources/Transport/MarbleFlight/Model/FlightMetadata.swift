import NIOHPACK

/// The headers or trailers of a call: an ordered list of lowercase names and their values.
///
/// A name that ends in `-bin` has a binary value, which is Base64-encoded on the wire.
public struct FlightMetadata: Sendable {
    var headers: HPACKHeaders

    init(_ headers: HPACKHeaders) { self.headers = headers }

    /// Creates empty metadata.
    public init() { self.headers = HPACKHeaders() }

    /// Returns the first value for a case-insensitive name, or `nil` if there is none.
    public func first(_ name: String) -> String? { headers.first(name: name) }

    /// Returns all values for a case-insensitive name.
    public func values(_ name: String) -> [String] { headers[name] }

    /// Returns the first binary value for a `-bin` name, or `nil` if it is missing or isn't valid
    /// Base64.
    public func bytes(_ name: String) -> [UInt8]? {
        headers.first(name: name).flatMap { $0.split(separator: ",").first ?? "" }
            .flatMap { Base64.decode($0.trimmingSpaces()) }
    }

    /// Returns all binary values for a `-bin` name, including values that a proxy joined with
    /// commas (gRPC, `PROTOCOL-HTTP2.md`, "Custom-Metadata"). Values that aren't valid Base64 are
    /// omitted.
    public func allBytes(_ name: String) -> [[UInt8]] {
        headers[name].flatMap { value in
            value.split(separator: ",", omittingEmptySubsequences: false).compactMap {
                Base64.decode($0.trimmingSpaces())
            }
        }
    }

    /// Adds an entry. `name` is sent in lowercase.
    public mutating func add(_ name: String, _ value: String) {
        headers.add(name: name.lowercased(), value: value)
    }

    /// Adds a binary entry. `name` must end in `-bin`.
    public mutating func add(_ name: String, bytes: [UInt8]) {
        precondition(
            name.hasSuffix("-bin"), "the name of a binary header must end in -bin: \(name)")
        headers.add(name: name.lowercased(), value: Base64.encode(bytes))
    }

    /// The application's entries, excluding HTTP/2 pseudo-headers such as `:path` and gRPC's
    /// reserved headers.
    public var entries: [(name: String, value: String)] {
        headers.compactMap { name, value, _ in
            Self.isReserved(name) ? nil : (name, value)
        }
    }

    /// Names that belong to the protocol; an application's entries under them aren't sent.
    static func isReserved(_ name: String) -> Bool {
        name.hasPrefix(":") || name.hasPrefix("grpc-") || name == "content-type" || name == "te"
    }
}

extension FlightMetadata: ExpressibleByDictionaryLiteral {
    /// Creates metadata from a dictionary literal, such as `["authorization": "Bearer …"]`.
    public init(dictionaryLiteral elements: (String, String)...) {
        self.init()
        for (name, value) in elements { add(name, value) }
    }
}
