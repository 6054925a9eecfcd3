internal import MarbleArrow
internal import MarbleArrowNIO
package import MarbleDB
package import MarbleFlight
internal import MarbleQuery
package import NIOCore

/// Applies a client's grants to the named types, counters and sequences that its Arrow schema refers to.
package struct ArrowSchemaAccess: Sendable {
    private let access: TableAccess
    private let existing: Set<ExactText>
    private let counters: [String]

    /// - Parameter table: the table that the schema redefines, which may keep the dependencies that it has.
    package init(_ access: TableAccess, redefining table: TableDescription? = nil) {
        self.access = access
        counters = table?.schema.fields.compactMap(\.identity?.sequence.id) ?? []
        existing = Set((table?.schema.fields ?? []).flatMap(NamedTypes.names(of:)).map(\.exact))
    }

    /// The IPC message without the dependencies on named types and counters that the client may not use; nil if it has none.
    /// A malformed message is left for its reader to refuse.
    ///
    /// A dependency keeps the type from being dropped. The write isn't refused, because rows that were read from a table carry its
    /// metadata, and a column has its own copy of the type's definition.
    package func filtered(_ message: ByteBuffer) -> ByteBuffer? {
        guard !access.isUnrestricted, let schema = Self.schema(in: message) else { return nil }
        // Only the metadata of a column creates a dependency, and that of its nested fields doesn't.
        let filtered: ArrowSchema = schema.replacingColumnMetadata { field in
            var field: ArrowField = field
            // The client could exhaust the counter of a table that it may only read.
            if let sequence = field.identity?.sequence, !counters.contains(sequence.id) {
                field.identity?.sequence = sequence.withNewCounter
            }
            let names: [String] = NamedTypes.names(of: field)
            let kept: [String] = names.filter {
                existing.contains($0.exact) || access.allows(.reader, table: $0)
            }
            return kept.count == names.count
                ? field.metadata : NamedTypes.noting(kept, in: field).metadata
        }
        return filtered == schema ? nil : ByteBuffer(bytes: ArrowIPC.encodeSchema(filtered))
    }

    /// Throws if a default uses a sequence that the client may not, and that the table doesn't use yet.
    package func checkSequences(in message: ByteBuffer, of table: TableDescription?)
        throws(FlightError)
    {
        guard !access.isUnrestricted, let schema = Self.schema(in: message) else { return }
        try access.requireSequences(of: schema.fields, after: table?.schema)
    }

    private static func schema(in message: ByteBuffer) -> ArrowSchema? {
        if message.getInteger(at: message.readerIndex, as: UInt32.self) == .max {
            return try? ArrowIPC.decodeEncapsulatedSchema(ArrowBuffer(message))
        }
        guard case .schema(let schema)? = try? ArrowIPC.decodeMessage(header: ArrowBuffer(message))
        else { return nil }
        return schema
    }
}
