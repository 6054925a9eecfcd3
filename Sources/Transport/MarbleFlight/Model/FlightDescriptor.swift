public import NIOCore

/// The name of a flight: a path, or an opaque command.
///
/// Source: Arrow, `format/Flight.proto`, message `FlightDescriptor`.
public enum FlightDescriptor: Sendable, Hashable {
    /// Names a dataset like a path in a file system (`PATH`).
    case path([String])
    /// A command that generates a dataset, in a format that the service defines (`CMD`).
    case command(ByteBuffer)

    /// Creates a command descriptor from the UTF-8 encoding of a string.
    public static func command(_ text: some StringProtocol) -> FlightDescriptor {
        .command(ByteBuffer(string: String(text)))
    }

    /// Creates a command descriptor from bytes.
    public static func command(_ bytes: some Sequence<UInt8>) -> FlightDescriptor {
        .command(ByteBuffer(bytes: bytes))
    }
}

/// An opaque, service-defined token for fetching one part of a flight with `DoGet`.
public struct FlightTicket: Sendable, Hashable {
    /// The opaque bytes.
    public var bytes: ByteBuffer

    /// Creates a ticket from opaque bytes.
    public init(_ bytes: ByteBuffer) { self.bytes = bytes }
    /// Creates a ticket from the UTF-8 encoding of a string.
    public init(_ text: String) { self.bytes = ByteBuffer(string: text) }
    /// Creates a ticket from a sequence of bytes, such as `[UInt8]` or `Data`.
    public init(_ bytes: some Sequence<UInt8>) { self.bytes = ByteBuffer(bytes: bytes) }

    /// The ticket decoded as UTF-8, with invalid sequences replaced by U+FFFD.
    public var text: String { String(buffer: bytes) }
}

/// An opaque filter for `ListFlights`. Empty criteria match all flights.
public struct FlightCriteria: Sendable, Hashable {
    /// The opaque bytes.
    public var expression: ByteBuffer

    /// Creates criteria. The default matches all flights.
    public init(_ expression: ByteBuffer = ByteBuffer()) { self.expression = expression }
    /// Creates criteria from the UTF-8 encoding of a string.
    public init(_ text: some StringProtocol) { self.init(ByteBuffer(string: String(text))) }
    /// Creates criteria from a sequence of bytes, such as `[UInt8]` or `Data`.
    public init(_ bytes: some Sequence<UInt8>) { self.init(ByteBuffer(bytes: bytes)) }

    /// The expression decoded as UTF-8, with invalid sequences replaced by U+FFFD.
    public var text: String { String(buffer: expression) }
}
