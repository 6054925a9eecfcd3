/// A gauge value that is computed on demand, when metrics are collected.
public struct MetricObservation: Sendable {
    /// The metric's label, as passed when creating an instrument.
    public var label: String
    /// Names and values of the labels.
    public var dimensions: [(String, String)]
    /// The observed value.
    public var value: Double
    /// Whether the value increases monotonically while the process runs.
    public var isCounter: Bool

    /// Creates an observation.
    public init(
        _ label: String, _ value: Double, dimensions: [(String, String)] = [],
        isCounter: Bool = false
    ) {
        self.label = label
        self.dimensions = dimensions
        self.value = value
        self.isCounter = isCounter
    }
}

extension MetricsRegistry {
    /// Returns a snapshot of all metrics and the given observations, sorted by name and labels.
    ///
    /// Use observations for values that are expensive to compute or short-lived, because the
    /// registry keeps no instrument for them. Their labels must differ from those of all
    /// instruments.
    public func families(adding observations: [MetricObservation]) -> [MetricFamily] {
        let observed = Dictionary(grouping: observations, by: \.label).map { label, observations in
            let samples = observations.map { observation in
                MetricFamily.Sample(
                    labels: MetricLabels(observation.dimensions, isHistogram: false).pairs,
                    value: .number(observation.value))
            }
            let isCounter = observations.contains(where: \.isCounter)
            return MetricFamily(
                name: MetricName.of(label, suffix: isCounter ? "_total" : ""),
                help: help(for: label), kind: isCounter ? .counter : .gauge,
                samples: samples.sorted { $0.precedes($1) })
        }
        return (families() + observed).sorted { $0.name < $1.name }
    }
}
