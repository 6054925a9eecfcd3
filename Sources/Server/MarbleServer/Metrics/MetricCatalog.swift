internal import CoreMetrics
internal import MarbleMetrics

/// What a node measures. The metrics' `HELP` lines and the tables in `docs/reference/metrics.md` are made of it.
package enum MetricCatalog {
    struct Entry: Sendable {
        /// As instruments are made with.
        var label: String
        var kind: MetricKind
        /// The names of its labels.
        var dimensions: [String]
        /// What it means, in a sentence.
        var meaning: String
        /// What only the manual has room for, in Markdown.
        var details: String

        /// As Prometheus sees it; all histograms are of times.
        var name: String {
            switch kind {
            case .counter: "\(label)_total"
            case .gauge: label
            case .histogram: "\(label)_seconds"
            }
        }
    }

    static func counter(
        _ label: String, by dimensions: String..., meaning: String, details: String = ""
    ) -> Entry {
        Entry(
            label: label, kind: .counter, dimensions: dimensions, meaning: meaning, details: details
        )
    }

    static func gauge(
        _ label: String, by dimensions: String..., meaning: String, details: String = ""
    ) -> Entry {
        Entry(
            label: label, kind: .gauge, dimensions: dimensions, meaning: meaning, details: details)
    }

    static func times(
        _ label: String, by dimensions: String..., meaning: String, details: String = ""
    ) -> Entry {
        Entry(
            label: label, kind: .histogram, dimensions: dimensions, meaning: meaning,
            details: details)
    }

    /// Registers the descriptions of all metrics, and sets `marble_info`.
    static func describe(in registry: MetricsRegistry) {
        let entries =
            calls("flight_server", of: "this node's server")
            + calls("flight_client", of: "this node's outgoing connections") + connections + raft
            + node
        for entry in entries { registry.describe(entry.label, entry.meaning) }
        registry.makeMeter(
            label: "marble_info", dimensions: [("version", MarbleVersion.current)]
        ).set(1 as Int64)
    }
}

extension MetricCatalog {
    package static var manualTables: [ManualTable] {
        [
            table("metrics of calls", calls("flight_server", of: "the server")),
            table("metrics of connections", connections), table("metrics of Raft", raft),
            table("metrics of the node", node),
        ]
    }

    private static func table(_ name: String, _ entries: [Entry]) -> ManualTable {
        ManualTable(
            name: name, columns: ["metric", "kind", "labels", "meaning"],
            rows: entries.map { entry in
                [
                    "`\(entry.name)`", entry.kind.rawValue,
                    entry.dimensions.map { "`\($0)`" }.joined(separator: ", "),
                    ManualTable.text(entry.meaning, entry.details),
                ]
            })
    }
}
