package import MarbleArrow
package import MarbleRaft
import MarbleReplication
package import MarbleStore

/// How a read of a table whose shards are on several nodes is divided into one read per source, and how their rows are combined.
package struct ShardedScanPlan: Sendable {
    /// The node that serves a shard.
    package struct Place: Sendable, Equatable {
        /// Nil for this node.
        package var node: RaftNodeID?
        /// Nil if the node hasn't described the table. A range of row positions can't be planned then.
        package var rowCount: Int?

        package init(node: RaftNodeID?, rowCount: Int?) {
            self.node = node
            self.rowCount = rowCount
        }
    }

    package struct Source: Sendable, Equatable {
        /// Nil for this node.
        package var node: RaftNodeID?
        package var request: ScanRequest
    }

    package enum Combination: Sendable, Equatable {
        /// The sources are merged by `keyMerge()`.
        case keyOrder
        /// Each source follows the one before.
        case sequence
        case anyOrder
    }

    package private(set) var sources: [Source] = []
    package let combination: Combination
    /// The schema of the result.
    package let schema: ArrowSchema
    /// The schema of the sources: the result's columns, followed by the key columns that a merge needs in addition.
    package let sourceSchema: ArrowSchema
    /// How many of the combined rows are skipped, and how many are then returned.
    package private(set) var offset: Int
    package let limit: Int?
    private let keyColumns: [Int]
    private let isDescending: Bool
    private let batchLimit: ScanBatchLimit

    /// - Parameters:
    ///   - columns: the positions of the request's columns in the table's schema.
    ///   - places: by shard; nil for a shard that isn't read.
    init(
        _ request: ScanRequest, table: Table, columns: [Int]?, order: StoreScanOrder,
        places: [Place?], configuration: DatabaseConfiguration
    ) {
        let isPaged = request.limit != nil || request.offset > 0
        combination =
            if order != .stored {
                .keyOrder
            } else if table.isKeyed || request.isUnordered && !isPaged && request.part == nil {
                .anyOrder
            } else {
                .sequence
            }
        let addedColumns = table.keyPositions.filter { columns?.contains($0) == false }
        let sourceColumns = combination == .keyOrder ? columns.map { $0 + addedColumns } : columns
        schema = columns.map { table.schema.select($0) } ?? table.schema
        sourceSchema = sourceColumns.map { table.schema.select($0) } ?? table.schema
        keyColumns = table.keyPositions.map { sourceColumns?.firstIndex(of: $0) ?? $0 }
        isDescending = order == .keyDescending
        batchLimit = configuration.scanLimit(columnCount: schema.nestedColumnCount)
        (offset, limit) = (request.offset, request.limit)

        var template = ScanRequest(table: table.name)
        template.columns = sourceColumns?.map { table.schema.fields[$0].name }
        (template.condition, template.parameters) = (request.condition, request.parameters)
        (template.order, template.isUnordered) = (request.order, request.isUnordered)
        (template.isExplained, template.part) = (request.isExplained, request.part)
        template.limit = limit.flatMap { limit in
            let (sum, isOverflow) = limit.addingReportingOverflow(request.offset)
            return isOverflow ? nil : sum
        }
        let groups = Self.groups(places, isSequence: combination == .sequence)
        sources = groups.map { group in
            var source = Source(node: group.node, request: template)
            source.request.shards = ShardSelection(group.shards, of: places.count)
            return source
        }
        guard combination == .sequence else { return }
        if case .rows(let rows) = request.part {
            divide(rows, rowCounts: groups.map(\.rowCount))
        } else if request.condition == nil, request.part == nil, isPaged, !request.isExplained,
            places.allSatisfy({ $0 == nil || $0?.rowCount != nil })
        {
            page(rowCounts: groups.map(\.rowCount))
        }
    }

    /// A merge of the sources, which applies `offset` and `limit`.
    package func keyMerge() -> KeyMerge {
        KeyMerge(
            streamCount: sources.count, schema: sourceSchema, keyColumns: keyColumns,
            columns: schema.fields.count == sourceSchema.fields.count
                ? nil : Array(schema.fields.indices),
            isDescending: isDescending, offset: offset, rowCountMax: limit, limit: batchLimit)
    }

    /// One group per node; for a sequence, one per run of consecutive shards on a node. A node that holds all shards returns
    /// them in ascending order, and so does a sequence.
    private static func groups(
        _ places: [Place?], isSequence: Bool
    ) -> [(node: RaftNodeID?, shards: ShardSet, rowCount: Int)] {
        var groups: [(node: RaftNodeID?, shards: ShardSet, rowCount: Int)] = []
        for case (let shard, let place?) in places.enumerated() {
            let candidates = isSequence ? groups.indices.suffix(1) : groups.indices
            if let group = candidates.first(where: { groups[$0].node == place.node }) {
                groups[group].shards[shard] = true
                groups[group].rowCount += place.rowCount ?? 0
            } else {
                groups.append((place.node, ShardSet(shard: shard), place.rowCount ?? 0))
            }
        }
        return groups
    }

    /// Gives each source of a sequence its share of a range of row positions.
    private mutating func divide(_ rows: Range<Int>, rowCounts: [Int]) {
        for (source, share) in Self.shares(of: rows, rowCounts: rowCounts).enumerated() {
            sources[source].request.part = .rows(share)
        }
    }

    /// Lets the sources of a sequence apply `offset` and `limit`, so that no skipped row is sent.
    private mutating func page(rowCounts: [Int]) {
        let page = offset..<offset + min(limit ?? .max, .max - offset)
        sources = zip(sources, Self.shares(of: page, rowCounts: rowCounts)).compactMap {
            source, share in
            var source = source
            (source.request.offset, source.request.limit) = (share.lowerBound, share.count)
            return share.isEmpty ? nil : source
        }
        offset = 0
    }

    /// The part of a range of positions that is in each of some consecutive sequences, relative to its start.
    private static func shares(of rows: Range<Int>, rowCounts: [Int]) -> [Range<Int>] {
        var start = 0
        return rowCounts.map { count in
            defer { start += count }
            let share = rows.clamped(to: start..<start + count)
            return share.lowerBound - start..<share.upperBound - start
        }
    }
}
