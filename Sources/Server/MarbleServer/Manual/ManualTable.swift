internal import MarbleDB

/// A table of the manual whose rows are declared in the code. `make reference` writes it where `docs/` names it.
package struct ManualTable: Sendable {
    package var name: String
    var columns: [String]
    /// Cells in Markdown.
    var rows: [[String]]

    /// All but those of the command line, which the argument parser has.
    package static let all =
        NodeSetting.manualTables + ServerAction.manualTables + [ticketKeys]
        + MetricCatalog.manualTables + [StatusMeaning.manualTable, reasons]

    private static let ticketKeys = ManualTable(
        name: "keys of tickets", columns: ["key", "meaning"],
        rows: TicketKey.allCases.map { ["`\($0.rawValue)`", $0.meaning] })
    private static let reasons = ManualTable(
        name: "reasons", columns: ["reason", "status", "meaning and remedy"],
        rows: allReasons.map { ["`\($0.reason)`", "`\($0.status)`", $0.remedy] })
    private static let allReasons: [(reason: String, status: String, remedy: String)] =
        ErrorReason.catalog.map { ($0.reason.rawValue, $0.status, $0.remedy) }
        + [WitnessProxy.refusal]

    package var markdown: String {
        func line(_ cells: [String]) -> String { "| \(cells.joined(separator: " | ")) |" }
        let rule = "|" + String(repeating: "---|", count: columns.count)
        return ([line(columns), rule] + rows.map(line)).joined(separator: "\n")
    }

    /// A cell with a sentence, and what only the manual has room for.
    static func text(_ sentence: String, _ details: String) -> String {
        details.isEmpty ? String(sentence.dropLast()) : "\(sentence) \(details)"
    }
}
