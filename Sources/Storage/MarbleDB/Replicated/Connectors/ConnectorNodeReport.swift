import MarbleQuery
package import MarbleRaft

/// What a node that can run connectors stores regularly. The other nodes take it as a sign of life.
package struct ConnectorNodeReport: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case count = "count"
        case obstacles = "obstacles"
    }

    /// How many reports the node has stored since it started.
    package var count: UInt64
    /// By `ConnectorDefinition.workID`: why the node can't run that connector.
    package var obstacles: [String: String]

    private static let prefix: String = "marble.connectors."

    package init(count: UInt64, obstacles: [String: String]) {
        (self.count, self.obstacles) = (count, obstacles)
    }

    /// Whether a named position has such a report.
    package static func isPositionName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
    }

    /// By node, each with the entry that has stored it.
    package static func all(in positions: NamedPositions) -> [RaftNodeID: (
        report: Self, index: RaftIndex
    )] {
        positions.named(where: isPositionName).reduce(into: [:]) { all, position in
            guard let node = RaftNodeID(position.name.dropFirst(prefix.count)),
                let report = position.decoded.value(of: position.value, as: Self.self)
            else { return }
            all[node] = (report, position.index)
        }
    }

    /// Stores a node's report, or removes it.
    package static func setting(_ report: Self?, of node: RaftNodeID, in positions: NamedPositions)
        -> PositionChange
    {
        let name = "\(prefix)\(node)"
        return PositionChange(name: name, expected: positions[name]?.value, value: report?.jsonText)
    }
}
