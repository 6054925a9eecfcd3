/// Identifies a table or topic of another system, regardless of the address by which a command reaches it.
package struct ExternalID: RawRepresentable, Codable, Equatable, Sendable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }
    package init(postgres database: String, oid: UInt32) {
        rawValue = "postgres/\(database)/\(oid)"
    }
    package init(kafka cluster: String, topic: String) { rawValue = "kafka/\(cluster)/\(topic)" }
}

/// Which tables the sources write, and where the sinks deliver, as far as the caller may read their positions.
package struct ConnectorMap {
    /// A table that a source writes.
    package struct Inflow {
        package let source: String
        package let table: String
        /// Whether the source tolerates no other writer.
        package let isExclusive: Bool
        /// Nil if it is unknown, or if the source would give up the table rather than form a loop.
        fileprivate let origin: ExternalID?
    }

    /// The members of the checkpoints of both kinds that name what is read.
    private struct Checkpoint: Decodable {
        var upstream: String?
        var cluster: String?
        var topic: String?
        var table: String?
    }

    /// The members of PostgreSQL's table records that show who owns a target.
    private struct Record: Decodable {
        struct Name: Decodable {
            var schema: String
            var table: String
        }
        struct Shape: Decodable {}

        var name: Name
        var oid: UInt32
        var shape: Shape?
        var isBorrowed: Bool?
        var leftIndex: UInt64?
    }

    package private(set) var inflows: [Inflow] = []
    private var outflows: [(sink: String, flow: ConnectorStatus.Outflow)] = []
    private let cluster: ConnectorClient

    /// It skips the positions that it can't decode, which belong to other programs.
    package init(in cluster: ConnectorClient) async throws {
        self.cluster = cluster
        let values = try await cluster.positionValues()
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            if let source = Self.owner(of: name, suffix: ".source"),
                let checkpoint: Checkpoint = PositionJSON.value(of: value)
            {
                inflows += Self.inflows(of: source, at: checkpoint, among: values)
            } else if let sink = Self.owner(of: name, suffix: ConnectorRole.sink.statusSuffix),
                let status: ConnectorStatus = PositionJSON.value(of: value),
                let flow = status.outflow
            {
                outflows.append((sink, flow))
            }
        }
    }

    /// Whether a position may be one of those that it reads.
    package static func reads(position name: String) -> Bool {
        name.hasSuffix(".source") || name.hasSuffix(ConnectorRole.sink.statusSuffix)
            || name.contains(".source_tables")
    }

    /// The position with a part of a PostgreSQL source's table records.
    package static func name(ofPage page: Int, of source: String) -> String {
        "\(source).source_tables" + (page == 0 ? "" : "_\(page + 1)")
    }

    /// A source that would bring a sink's rows back to a table from which they come.
    package func source(returning flow: ConnectorStatus.Outflow) async throws -> Inflow? {
        for inflow in inflows where inflow.origin == flow.destination {
            if try await cluster.usage(of: inflow.table).holds.contains(flow.hold) { return inflow }
        }
        return nil
    }

    /// A sink that delivers a table, or a view of it, to a destination.
    package func sink(delivering table: String, to destination: ExternalID) async throws -> String?
    {
        for (sink, flow) in outflows where flow.destination == destination {
            if try await cluster.usage(of: table).holds.contains(flow.hold) { return sink }
        }
        return nil
    }

    private static func owner(of position: String, suffix: String) -> String? {
        position.hasSuffix(suffix) ? String(position.dropLast(suffix.count)) : nil
    }

    private static func inflows(
        of source: String, at checkpoint: Checkpoint, among values: [String: String]
    ) -> [Inflow] {
        if let topic = checkpoint.topic, let table = checkpoint.table {
            let origin = checkpoint.cluster.map { ExternalID(kafka: $0, topic: topic) }
            return [Inflow(source: source, table: table, isExclusive: false, origin: origin)]
        }
        var pages: [String] = []
        while let page = values[name(ofPage: pages.count, of: source)] { pages.append(page) }
        guard let database = checkpoint.upstream,
            let records: [Record] = PositionJSON.value(of: pages.joined())
        else { return [] }
        return records.filter { $0.leftIndex == nil && ($0.isBorrowed == nil || $0.shape != nil) }
            .map {
                Inflow(
                    source: source,
                    table: $0.name.schema == "main"
                        ? $0.name.table : "\($0.name.schema).\($0.name.table)",
                    isExclusive: true,
                    origin: $0.isBorrowed == nil ? ExternalID(postgres: database, oid: $0.oid) : nil
                )
            }
    }
}
