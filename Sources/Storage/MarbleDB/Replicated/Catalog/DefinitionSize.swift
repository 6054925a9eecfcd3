import MarbleArrow
import MarbleStore
import NIOCore

/// An estimate of the memory that a table's definition takes on each node. No replicated decision depends on it.
struct DefinitionSize: Sendable {
    /// The current columns and metadata.
    let currentByteCount: Int
    /// What changes without a rewrite have replaced or dropped. Older files and batches still need it.
    let formerByteCount: Int

    /// A node keeps a schema decoded and encoded, in the table and in its outline for streams.
    private static let copyCount: Int = 4
    private static let fieldByteCount: Int = 512
    private static let entryByteCount: Int = 128

    init(_ schema: ArrowSchema, message: ByteBuffer, history: ColumnHistory? = nil) {
        // A client's message is kept as it came, with any padding.
        currentByteCount = max(Self.byteCount(of: schema), message.readableBytes)
        formerByteCount = (history?.changes ?? []).reduce(0) { sum, change in
            sum + Self.byteCount(of: change.formerFields.values)
                + (change.formerMetadata.map { Self.byteCount(of: $0) } ?? 0)
        }
    }

    var byteCount: Int { currentByteCount + formerByteCount }

    static func byteCount(of schema: ArrowSchema) -> Int {
        byteCount(of: schema.fields) + byteCount(of: schema.metadata)
    }

    static func byteCount(of fields: some Sequence<ArrowField>) -> Int {
        fields.reduce(0) { sum, field in
            var textByteCount: Int = field.name.utf8.count
            if case .timestamp(_, let zone?) = field.type { textByteCount += zone.utf8.count }
            let children: [ArrowField] = field.type.children
            return sum + fieldByteCount + copyCount * textByteCount + byteCount(of: field.metadata)
                + byteCount(of: children)
        }
    }

    static func byteCount(of metadata: ArrowMetadata) -> Int {
        metadata.entries.reduce(0) {
            $0 + entryByteCount + copyCount * ($1.key.utf8.count + $1.value.utf8.count)
        }
    }
}
