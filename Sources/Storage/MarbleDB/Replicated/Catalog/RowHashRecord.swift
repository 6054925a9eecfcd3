package import MarbleArrow
package import MarbleStore
import NIOCore

/// The forms of a `RowHash` in a request for a table, in a command, and in a snapshot (`docs/formats/shards.md`).
package enum RowHashRecord {
    /// Only the request for a table has this key. A table that is created from the stored schema of a view gets no row hash.
    static let metadataKey: String = "marble.row_hash"

    /// The schema with which a view's table, or a staging table for it, is created.
    package static func requesting(_ hash: RowHash, in schema: ArrowSchema) -> ArrowSchema {
        var metadata = schema.metadata
        metadata[PartitionKey.metadataKey] = PartitionKey.anyShard
        metadata[metadataKey] = numbers(of: hash).map { String($0) }.joined(separator: ",")
        return ArrowSchema(schema.fields, metadata: metadata)
    }

    /// The row hash that a new table's schema requests, and the schema to store; nil if it requests none.
    static func requested(by definition: TableDefinition) throws(DatabaseError) -> (
        hash: RowHash, schema: ArrowSchema
    )? {
        var metadata = definition.schema.metadata
        guard let text = metadata[metadataKey].take() else { return nil }
        let items = text.split(separator: ",", omittingEmptySubsequences: false)
        guard StagingTable.isName(definition.name), definition.primaryKey.isEmpty,
            metadata[PartitionKey.metadataKey] == PartitionKey.anyShard,
            case let numbers = items.compactMap({ UInt16($0) }), numbers.count == items.count,
            let hash = hash(from: numbers), fits(hash, definition.schema)
        else {
            throw TableConstraints.refusal(
                definition.name,
                "the option \(metadataKey) is reserved for materialized views; remove it")
        }
        return (hash, ArrowSchema(definition.schema.fields, metadata: metadata))
    }

    /// Whether a table has all of the columns, with types that can be hashed.
    static func fits(_ hash: RowHash, _ schema: ArrowSchema) -> Bool {
        hash.columns.allSatisfy { $0 < schema.fields.count && schema.fields[$0].type.isOrdered }
    }

    static func encode(_ hash: RowHash) -> ByteBuffer {
        var bytes = ByteBuffer()
        for number in numbers(of: hash) { bytes.writeInteger(number, endianness: .little) }
        return bytes
    }

    /// Nil for bytes that `encode` doesn't return.
    static func decode(_ bytes: ByteBuffer) -> RowHash? {
        guard bytes.readableBytes <= 2 * (1 + RowHash.columnCountMax) else { return nil }
        var (bytes, numbers): (ByteBuffer, [UInt16]) = (bytes, [])
        while let number = bytes.readInteger(endianness: .little, as: UInt16.self) {
            numbers.append(number)
        }
        return bytes.readableBytes == 0 ? hash(from: numbers) : nil
    }

    private static func numbers(of hash: RowHash) -> [UInt16] {
        [(hash.keepsBlocks ? 1 : 0) + (hash.isDerived ? 2 : 0)] + hash.columns.map { UInt16($0) }
    }

    private static func hash(from numbers: [UInt16]) -> RowHash? {
        guard (2...1 + RowHash.columnCountMax).contains(numbers.count), numbers[0] <= 3 else {
            return nil
        }
        var hash = RowHash(
            columns: numbers.dropFirst().map { Int($0) }, keepsBlocks: numbers[0] & 1 != 0)
        hash.isDerived = numbers[0] & 2 != 0
        return hash
    }
}
