internal import MarbleConnector
package import MarbleDB
internal import MarbleJSON
internal import NIOCore

/// Removes what a source or sink has stored in the cluster, without its process.
struct ForcedRemoval: Sendable {
    let connector: ConnectorDefinition
    let host: any SQLHost

    private var positions: NamedPositions { host.database.catalog.positions }

    /// What it leaves in the other system; nil if there is nothing.
    var remains: String? {
        switch (connector.isSource, connector.system) {
        case (true, "postgres"):
            positions[ProgressNames.checkpoint(ofSource: connector.name)].flatMap {
                try? JSONValue(parsing: ByteBuffer(string: $0.value), subject: "a checkpoint")[
                    "slot"]?.stringValue
            }.map {
                "the replication slot \($0), which retains PostgreSQL's log until you run SELECT pg_drop_replication_slot('\($0)') there,"
            }
        case (true, _): nil
        case (false, "postgres"): "the sink's row in PostgreSQL's table \(ProgressNames.sinkTable)"
        case (false, _):
            "the record in the topic \(connector.options["progress_topic"] ?? ProgressNames.topic(ofSink: connector.name, writing: connector.options["topic"] ?? ""))"
        }
    }

    func removeProgress() async throws {
        if !connector.isSource { try await host.removeHold(named: connector.name) }
        try await host.linearize()
        var commit = Commit(reads: ReadSet(index: host.database.lastApplied))
        commit.positions = connector.positionNames.compactMap { name in
            positions[name].map { PositionChange(name: name, expected: $0.value, value: nil) }
        }
        if !commit.positions.isEmpty { _ = try await host.commit(commit) }
    }
}

extension ConnectorDefinition {
    /// More pages of a source's tables would exceed the size limit of all positions.
    private static let tablePageCountMax: Int = 64

    /// The names of the positions that its process may set (`docs/formats/sources.md`).
    package var positionNames: [String] {
        guard isSource else { return [name + ConnectorRole.sink.statusSuffix] }
        return [
            ProgressNames.checkpoint(ofSource: name), name + ConnectorRole.source.statusSuffix,
            ProducerBound.positionName(of: name),
        ] + (0..<Self.tablePageCountMax).map { ConnectorMap.name(ofPage: $0, of: name) }
    }
}
