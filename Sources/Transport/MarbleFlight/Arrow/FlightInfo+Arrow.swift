public import MarbleArrow
internal import MarbleArrowNIO
public import NIOCore

// Schemas travel in `FlightInfo` and `SchemaResult` as encapsulated IPC messages.

extension FlightInfo {
    /// Creates the description of a flight with a schema.
    public init(
        _ schema: ArrowSchema, descriptor: FlightDescriptor? = nil,
        endpoints: [FlightEndpoint] = [], totalRecords: Int64 = -1, totalBytes: Int64 = -1,
        isOrdered: Bool = false, appMetadata: ByteBuffer = ByteBuffer()
    ) {
        self.init(
            schema: ByteBuffer(encapsulating: schema), descriptor: descriptor,
            endpoints: endpoints, totalRecords: totalRecords, totalBytes: totalBytes,
            isOrdered: isOrdered, appMetadata: appMetadata)
    }

    /// The flight's schema; `nil` if the server didn't send it.
    /// - Throws: `invalidArgument` if the bytes aren't a schema, `unimplemented` for what isn't supported.
    public func arrowSchema() throws(FlightError) -> ArrowSchema? {
        guard schema.readableBytes > 0 else { return nil }
        return try schema.encapsulatedSchema()
    }
}

extension FlightSchemaResult {
    /// Creates the response to `GetSchema`.
    public init(_ schema: ArrowSchema) {
        self.init(schema: ByteBuffer(encapsulating: schema))
    }

    /// The schema.
    /// - Throws: `invalidArgument` if the bytes aren't a schema, `unimplemented` for what isn't supported.
    public func arrowSchema() throws(FlightError) -> ArrowSchema {
        try schema.encapsulatedSchema()
    }
}

extension ByteBuffer {
    package init(encapsulating schema: ArrowSchema) {
        self.init(bytes: ArrowIPC.encodeEncapsulatedSchema(schema))
    }

    func encapsulatedSchema() throws(FlightError) -> ArrowSchema {
        do throws(ArrowError) {
            return try ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(self))
        } catch {
            throw FlightError(error)
        }
    }
}
