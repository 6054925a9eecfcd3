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
    /// The target that the sink has left, and whose record goes with the next copy.
    private let formerTarget: RelationName?
    private let hasConnected: Atomic<Bool> = Atomic(false)

    /// The target defaults to the table's name. Only `remove` works without both.
    package init(
        name: String, url: String, table: String?, target: String?, formerTarget: String? = nil
    ) throws {
        self.name = name
        self.formerTarget = formerTarget.flatMap { try? RelationName($0) }
        address = try PostgresAddress(url, application: "marble sink")
        self.target = try (target ?? table.map(Self.defaultTarget)).map(RelationName.init)
        guard self.target?.table != SinkLedger.tableName else {
            throw ConnectorError(
                "\(SinkLedger.tableName) stores the progress of sinks; choose another --target")
        }
    }

    package static func defaultTarget(for table: String) -> String {
        SQLTableName(table).storedIfNew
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
            target = try await Self.qualified(target, on: connection)
            guard target.schema?.isEmpty == false else {
                throw ConnectorError(
                    "PostgreSQL's search_path has no usable schema; specify --target SCHEMA.TABLE")
            }
            let writer = try await PostgresSinkWriter(
                SinkLedger(sink: name, target: target, connection: connection), address: address,
                evicts: isFirst && Confinement.current?.isCreating == false, progress: progress)
            if let formerTarget {
                let former: RelationName = try await Self.qualified(formerTarget, on: connection)
                if former.sql != target.sql { writer.formerTarget = former }
            }
            return writer
        }
    }

    package func remove() async throws {
        let connection = try await PostgresConnection(sharing: address, isKnownToWork: false)
        if let formerTarget {
            try await SinkLedger.remove(sink: name, target: formerTarget, on: connection)
        }
        try await SinkLedger.remove(sink: name, target: target, on: connection)
    }

    private static func qualified(_ name: RelationName, on connection: PostgresConnection)
        async throws -> RelationName
    {
        guard name.schema == nil else { return name }
        return RelationName(
            schema: try await connection.run("SELECT current_schema()").first?.first,
            table: name.table)
    }
}
