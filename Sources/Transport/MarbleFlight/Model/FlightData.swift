public import NIOCore

/// One message of a stream: an Arrow IPC message and its metadata, held as slices of the received
/// buffers.
///
/// A received value retains the buffers that it arrived in (up to 1 MiB for a small message). Copy
/// the bytes if you keep a small part of them for a long time.
///
/// On streams with another Protobuf message type (see ``FlightMethod``), the opaque payload is
/// always in ``appMetadata``: the content of a `Ticket`, `Result`, `PutResult` or `Criteria`, or
/// the body of an `Action`. An action's type is in ``dataHeader``, as UTF-8.
///
/// Source: Arrow, `format/Flight.proto`, message `FlightData`.
public struct FlightData: Sendable {
    /// The descriptor that identifies the stream; usually present only in the first message of a
    /// `DoPut` or `DoExchange`.
    public var descriptor: FlightDescriptor? {
        get { named?.descriptor }
        set { named = newValue.map(Named.init) }
    }

    /// A reference to the descriptor, which few messages have: all others are copied without looking at a
    /// descriptor's parts.
    private final class Named: Sendable {
        let descriptor: FlightDescriptor
        init(_ descriptor: FlightDescriptor) { self.descriptor = descriptor }
    }

    private var named: Named?
    // An absent field is `nil`, not an empty buffer: empty buffers share one storage, whose reference
    // count would bounce between the cores.
    var header: ByteBuffer?
    var metadata: ByteBuffer?
    var body: ByteBuffer?

    /// The IPC message's flatbuffer (`Message.fbs`), without length prefix; empty if there is none.
    public var dataHeader: ByteBuffer {
        get { header ?? ByteBuffer() }
        set { header = newValue }
    }
    /// Application-defined metadata; empty if there is none.
    public var appMetadata: ByteBuffer {
        get { metadata ?? ByteBuffer() }
        set { metadata = newValue }
    }
    /// The IPC message's body; empty if there is none.
    public var dataBody: ByteBuffer {
        get { body ?? ByteBuffer() }
        set { body = newValue }
    }

    /// Creates a message to send. Absent fields aren't encoded.
    public init(
        descriptor: FlightDescriptor? = nil, dataHeader: ByteBuffer? = nil,
        appMetadata: ByteBuffer? = nil, dataBody: ByteBuffer? = nil
    ) {
        self.named = descriptor.map(Named.init)
        self.header = dataHeader
        self.metadata = appMetadata
        self.body = dataBody
    }

    /// The total size of all fields in bytes, excluding encoding overhead.
    public var byteCount: Int {
        (header?.readableBytes ?? 0) + (metadata?.readableBytes ?? 0) + (body?.readableBytes ?? 0)
    }
}

extension FlightData {
    /// The message interpreted as a `DoGet` request.
    public var ticket: FlightTicket { FlightTicket(appMetadata) }

    /// The message interpreted as a `DoAction` request.
    public var action: FlightAction {
        FlightAction(type: String(buffer: dataHeader), body: appMetadata)
    }
}
