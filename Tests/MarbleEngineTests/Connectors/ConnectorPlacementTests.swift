import MarbleDB
import MarbleRaft
import Testing

@testable import MarbleEngine

@Suite struct ConnectorPlacementTests {
    @Test(arguments: [[2, 3, 3], [3, 2, 3], [3, 3, 2], [3, 3, 4], [4, 4, 4]])
    func `a node that joins gets its share without moves between the others`(loads: [Int]) throws {
        var connectors = loads.enumerated().flatMap { node, load in
            (0..<load).map {
                var connector = ConnectorDefinition(
                    id: "\(node).\($0)", name: "sink", isSource: false, system: "postgres")
                (connector.phase, connector.node) = (.running, RaftNodeID(node + 1))
                return connector
            }
        }
        let report = ConnectorNodeReport(count: 100, obstacles: [:])
        var placement: ConnectorPlacement {
            ConnectorPlacement(
                connectors: connectors, reports: [1: report, 2: report, 3: report, 4: report])
        }
        var targets: [RaftNodeID?] = []
        while let surplus = placement.surplus, targets.count < connectors.count {
            let position = try #require(connectors.firstIndex(of: surplus))
            connectors[position].node = nil
            targets.append(placement.claims[surplus.id])
            connectors[position].node = targets[targets.count - 1]
        }
        #expect(targets == Array(repeating: 4, count: connectors.count / 4))
    }
}
