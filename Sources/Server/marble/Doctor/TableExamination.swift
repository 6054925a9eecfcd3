import MarbleClient
import MarbleConnector
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Examines the list of tables for names that may refer to another table or column than intended.
enum TableExamination {
    private static let timeLimit: Duration = .seconds(5)
    private static let similarCountMax: Int = 5

    static func findings(of overview: ClusterOverview, _ configuration: FlightClientConfiguration)
        async -> [Finding]
    {
        // Another finding reports a missing leader.
        guard let endpoint = overview.leader?.endpoint else { return [] }
        do {
            let answer = try await NodeStatus.call(endpoint, configuration) {
                try await list(by: $0)
            }
            let tables =
                try JSONValue(parsing: answer, subject: "the list of tables")["tables"]?.arrayValue
                ?? []
            return similarNames(among: tables) + tables.compactMap(columnSwap)
        } catch {
            return [
                .warning(
                    "tables",
                    "the tables can't be listed, so their names and their views' columns were not checked: \(error)",
                    "resolve any other findings, and run the command again")
            ]
        }
    }

    private static func list(by client: FlightClient) async throws -> ByteBuffer {
        do {
            return try await client.result(
                of: "tables", JSONWriter.object { $0.member("usage", true) }, timeLimit: timeLimit)
        } catch {
            // Releases before 0.6.0 refuse the key.
            guard error.code == .invalidArgument else { throw error }
            return try await client.result(of: "tables", ByteBuffer(), timeLimit: timeLimit)
        }
    }

    /// Reports the views that have followed a renamed column, whose former name now belongs to another column.
    private static func columnSwap(in table: JSONValue) -> Finding? {
        let columns = table["usage"]?["swapped_columns"]?.arrayValue ?? []
        guard let name = table["name"]?.stringValue,
            let swap = ColumnSwap(table: name, columns: columns.compactMap(\.stringValue))
        else { return nil }
        return .warning("views", swap.symptom, ColumnSwap.remedy)
    }

    /// Reports the tables whose names differ only in case, quotes or qualifiers. A misspelled `do_put` creates such a table.
    private static func similarNames(among tables: [JSONValue]) -> [Finding] {
        let names = tables.compactMap { $0["name"]?.stringValue }
        let alike = Dictionary(grouping: names.sorted()) { SQLTableName($0).stored.lowercased() }
        return alike.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }
            .prefix(similarCountMax).map { finding(for: $0.value) }
    }

    private static func finding(for names: [String]) -> Finding {
        let list = names.map { JSONValue.quoted($0) }.joined(separator: " and ")
        return .warning(
            "tables", "\(list) are separate tables, although SQL can confuse their names",
            "if they are meant to be one table, correct the name in the writers, and move the rows; otherwise rename one"
        )
    }
}
