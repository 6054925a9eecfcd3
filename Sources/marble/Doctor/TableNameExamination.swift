import MarbleClient
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Reports the tables whose names differ only in case, quotes or qualifiers. A misspelled `do_put` creates such a table.
enum TableNameExamination {
    private static let timeLimit: Duration = .seconds(2)
    private static let findingCountMax: Int = 5

    static func findings(of overview: ClusterOverview, _ configuration: FlightClientConfiguration)
        async
        -> [Finding]
    {
        // Other findings report a node that can't answer.
        guard let endpoint = overview.leader?.endpoint else { return [] }
        let answer: JSONValue? = try? await NodeStatus.act(
            "tables", .init(), at: endpoint, configuration, timeLimit: timeLimit)
        let names = (answer?["tables"]?.arrayValue ?? []).compactMap { $0["name"]?.stringValue }
        let alike = Dictionary(grouping: names.sorted()) { SQLTableName($0).stored.lowercased() }
        return alike.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }
            .prefix(findingCountMax).map { finding(for: $0.value) }
    }

    private static func finding(for names: [String]) -> Finding {
        let list = names.map { JSONValue.quoted($0) }.joined(separator: " and ")
        return .warning(
            "tables", "\(list) are separate tables, although SQL can confuse their names",
            "if they are meant to be one table, correct the name in the writers, and move the rows; otherwise rename one"
        )
    }
}
