import MarbleFlight
import MarbleIngest
import MarbleJSON
import MarbleServer
import NIOCore

/// Reports the views that have followed a renamed column, whose former name now belongs to another column.
enum ColumnSwapExamination {
    private static let timeLimit: Duration = .seconds(2)

    static func findings(of overview: ClusterOverview, _ configuration: FlightClientConfiguration)
        async -> [Finding]
    {
        // Other findings report a node that can't answer.
        guard let endpoint = overview.leader?.endpoint else { return [] }
        let answer: JSONValue? = try? await NodeStatus.act(
            "tables", JSONWriter.object { $0.member("usage", true) }, at: endpoint, configuration,
            timeLimit: timeLimit)
        var findings: [Finding] = []
        for table in answer?["tables"]?.arrayValue ?? [] {
            let columns = (table["usage"]?["swapped_columns"]?.arrayValue ?? []).compactMap(
                \.stringValue)
            guard let name = table["name"]?.stringValue,
                let swap = ColumnSwap(table: name, columns: columns)
            else { continue }
            findings.append(.warning("views", swap.symptom, ColumnSwap.remedy))
        }
        return findings
    }
}
