internal import Foundation
internal import MarbleFlight
internal import MarbleQuery
internal import NIOCore

/// Finds the nodes that store the rows of a key lookup in one partitioned table.
struct KeyRouter: Sendable {
    private let schema: ArrowSchema
    /// The positions of the partition columns, in key order.
    private let columns: [Int]
    private let hash: ShardHash
    private let replicas: [[UInt64]]

    /// Nil unless the map is that of a table that is partitioned by key.
    init?(_ map: ShardMap) {
        guard let names = map.partitionBy, let bytes = map.schema,
            let schema = try? FlightSchemaResult(schema: ByteBuffer(bytes: bytes)).arrowSchema(),
            let hash = ShardHash(
                shardCount: map.shards.count, splitCount: map.splitCount,
                isWholeKey: names == map.primaryKey)
        else { return nil }
        columns = names.compactMap(schema.index(of:))
        guard !columns.isEmpty, columns.count == names.count, map.primaryKey?.isEmpty == false
        else { return nil }
        (self.schema, self.hash, replicas) = (schema, hash, map.shards.map(\.nodes))
    }

    /// For each node, how many of the shards that a condition can match it stores. Empty if the condition isn't a key lookup.
    func shardCounts(
        where condition: String, _ parameters: [any Encodable & Sendable]
    ) -> [UInt64: Int] {
        // The server reports what is wrong with a condition.
        guard
            let values = try? parameters.enumerated().map({ try QueryParameter($1, number: $0 + 1) }
            ),
            let keys = try? RowCondition(condition, parameters: values, schema: schema)
                .keyBounds(columns).points
        else { return [:] }
        let nodes = Set(keys.map(hash.shard(ofKey:))).flatMap { replicas[$0] }
        return Dictionary(nodes.map { ($0, 1) }, uniquingKeysWith: +)
    }
}
