import MarbleJSON

/// A node's metrics at one moment, as the action `metrics` gives them.
struct NodeMetrics: Sendable {
    struct Sample: Sendable {
        var labels: [String: String]
        /// Of a histogram its sum.
        var value: Double
        /// How many values a histogram has; 0 for other metrics.
        var count: Double
    }

    private var samples: [String: [Sample]] = [:]

    init(_ json: JSONValue) {
        for metric in json["metrics"]?.arrayValue ?? [] {
            guard let name = metric["name"]?.stringValue else { continue }
            let labels = (metric["labels"]?.members ?? []).compactMap { label in
                label.value.stringValue.map { (label.key, $0) }
            }
            samples[name, default: []].append(
                Sample(
                    labels: Dictionary(labels) { first, _ in first },
                    value: (metric["value"] ?? metric["sum"])?.numberValue ?? 0,
                    count: metric["count"]?.numberValue ?? 0))
        }
    }

    /// All samples of a metric.
    subscript(name: String) -> [Sample] { samples[name] ?? [] }

    /// The sum over a metric's samples; nil if the node doesn't have it.
    func total(_ name: String) -> Double? {
        samples[name].map { $0.reduce(0) { $0 + $1.value } }
    }

    /// How many values a histogram's samples have together.
    func count(_ name: String) -> Double { self[name].reduce(0) { $0 + $1.count } }
}
