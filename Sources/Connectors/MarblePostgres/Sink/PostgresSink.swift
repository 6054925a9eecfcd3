package import MarbleConnector
internal import MarbleQuery
package import MarbleSink
internal import Synchronization

/// Keeps a table in PostgreSQL equal to one in MarbleDB.
package final class PostgresSink: SinkDestination {
    package let kind: String = "postgres"
    package let needsPrevious: Bool = false
    private let name: String
    private let address: PostgresAddress
    private let target: RelationName?
    private let hasConnected: Atomic<Bool> = Atomic(false)

    /// The target defaults to the table's name. Only `remove` works without both.
    package init(name: String, url: String, table: String?, target: String?) throws {
        self.name = name
        address = try PostgresAddress(url, application: "marble sink")
        self.target = try (target ?? table.map { SQLTableName($0).storedIfNew }).map(
            RelationName.init)
        guard self.target?.table != SinkLedger.tableName else {
            throw ConnectorError(
                "\(SinkLedger.tableName) stores the progress of sinks; choose another --target")
        }
    }

    package func connect(progress: ConnectorProgress) async throws -> any SinkWriter {
        guard var target else { preconditionFailure("a sink that delivers has a target") }
        address.warnOfPassword(progress)
        return try await PostgresSinkWriter.classifying {
            let connection = try await PostgresConnection(
                sharing: address, isKnownToWork: hasConnected.load(ordering: .relaxed))
            let isFirst = !hasConnected.exchange(true, ordering: .relaxed)
            guard connection.version >= 140_000 else {
                throw ConnectorError("the sink requires PostgreSQL 14 or later")
            }
            if target.schema == nil {
                target.schema = try await connection.run("SELECT current_schema()").first?.first
            }
            guard target.schema?.isEmpty == false else {
                throw ConnectorError(
                    "PostgreSQL's search_path has no usable schema; specify --target SCHEMA.TABLE")
            }
            return try await PostgresSinkWriter(
                SinkLedger(sink: name, target: target, connection: connection), address: address,
                evicts: isFirst && Confinement.current?.isCreating == false)
        }
    }

    package func remove() async throws {
        try await SinkLedger.remove(
            sink: name, target: target,
            on: PostgresConnection(sharing: address, isKnownToWork: false))
    }
}
