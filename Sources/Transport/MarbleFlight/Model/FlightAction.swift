public import NIOCore

/// A `DoAction` request: an action type and its argument.
public struct FlightAction: Sendable, Hashable {
    /// The action's name.
    public var type: String
    /// The action's argument, in a format that the action defines.
    public var body: ByteBuffer

    /// Creates a request.
    public init(type: String, body: ByteBuffer = ByteBuffer()) {
        self.type = type
        self.body = body
    }
}

/// One result of an action.
public struct FlightResult: Sendable, Hashable {
    /// The result's bytes, in a format that the action defines.
    public var body: ByteBuffer

    /// Creates a result.
    public init(body: ByteBuffer) { self.body = body }
}

/// An action that a service supports, as returned by `ListActions`.
public struct FlightActionType: Sendable, Hashable {
    /// The action's name.
    public var type: String
    /// A one-line, human-readable description.
    public var description: String

    /// Creates a description.
    public init(type: String, description: String) {
        self.type = type
        self.description = description
    }
}

/// A server's response to a `DoPut` message.
public struct FlightPutResult: Sendable, Hashable {
    /// Application-defined metadata.
    public var appMetadata: ByteBuffer

    /// Creates a result.
    public init(appMetadata: ByteBuffer) { self.appMetadata = appMetadata }
}

/// A client's message in `Handshake`.
public struct FlightHandshakeRequest: Sendable, Hashable {
    /// The version of the authentication scheme that the client and server agree on.
    public var protocolVersion: UInt64
    /// The scheme-specific payload.
    public var payload: ByteBuffer

    /// Creates a message.
    public init(protocolVersion: UInt64 = 0, payload: ByteBuffer = ByteBuffer()) {
        self.protocolVersion = protocolVersion
        self.payload = payload
    }
}

/// A server's message in `Handshake`.
public struct FlightHandshakeResponse: Sendable, Hashable {
    /// The version of the authentication scheme that the client and server agree on.
    public var protocolVersion: UInt64
    /// The scheme-specific payload.
    public var payload: ByteBuffer

    /// Creates a message.
    public init(protocolVersion: UInt64 = 0, payload: ByteBuffer = ByteBuffer()) {
        self.protocolVersion = protocolVersion
        self.payload = payload
    }
}

// MARK: Text and bytes

/// Conveniences that use strings and byte sequences, such as `[UInt8]` and `Data`, for buffers.
extension FlightAction {
    /// Creates a request whose body is the UTF-8 encoding of a string.
    public init(type: String, body: some StringProtocol) {
        self.init(type: type, body: ByteBuffer(string: String(body)))
    }

    /// Creates a request whose body is the given bytes.
    public init(type: String, body: some Sequence<UInt8>) {
        self.init(type: type, body: ByteBuffer(bytes: body))
    }

    /// The body decoded as UTF-8, with invalid sequences replaced by U+FFFD.
    public var text: String { String(buffer: body) }

    /// A copy of the argument's bytes.
    public var bytes: [UInt8] { [UInt8](body.readableBytesView) }
}

extension FlightResult {
    /// Creates a result from the UTF-8 encoding of a string.
    public init(body: some StringProtocol) { self.init(body: ByteBuffer(string: String(body))) }

    /// Creates a result from bytes.
    public init(body: some Sequence<UInt8>) { self.init(body: ByteBuffer(bytes: body)) }

    /// The body decoded as UTF-8, with invalid sequences replaced by U+FFFD.
    public var text: String { String(buffer: body) }

    /// A copy of the result's bytes.
    public var bytes: [UInt8] { [UInt8](body.readableBytesView) }
}

extension FlightPutResult {
    /// Creates a result from the UTF-8 encoding of a string.
    public init(appMetadata: some StringProtocol) {
        self.init(appMetadata: ByteBuffer(string: String(appMetadata)))
    }

    /// Creates a result from bytes.
    public init(appMetadata: some Sequence<UInt8>) {
        self.init(appMetadata: ByteBuffer(bytes: appMetadata))
    }

    /// The metadata decoded as UTF-8, with invalid sequences replaced by U+FFFD.
    public var text: String { String(buffer: appMetadata) }

    /// A copy of the metadata's bytes.
    public var bytes: [UInt8] { [UInt8](appMetadata.readableBytesView) }
}
