/// A snapshot of a metric and all its labelled samples.
public struct MetricFamily: Sendable, Equatable {
    /// One labelled value.
    public struct Sample: Sendable, Equatable {
        /// Names and values of the labels, sorted by name.
        public var labels: [Label]
        /// The recorded value.
        public var value: MetricValue
    }

    /// A label of a sample.
    public struct Label: Sendable, Hashable {
        /// A name of letters, digits and `_`.
        public var name: String
        /// The label's value, which can be any string.
        public var value: String
    }

    /// The Prometheus metric name. Histogram samples append `_bucket`, `_sum` and `_count` to it.
    public var name: String
    /// The metric's description.
    public var help: String
    /// The metric's type.
    public var kind: MetricKind
    /// The values, sorted by labels.
    public var samples: [Sample]

    struct Key: Hashable {
        var base: String
        var kind: MetricKind
    }
}

/// The type of a metric.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum MetricKind: String, Sendable, Hashable {
    /// A value that increases monotonically, from 0 at the start of the process.
    case counter
    /// A value that can increase and decrease.
    case gauge
    /// A distribution of values, counted in buckets.
    case histogram
}

/// A value of a metric.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum MetricValue: Sendable, Equatable {
    /// The value of a counter or gauge.
    case number(Double)
    /// The cumulative bucket counts of a histogram, and the sum of all values. The last bucket's
    /// upper bound is infinite.
    case histogram(buckets: [MetricBucket], sum: Double)
}

/// A cumulative histogram bucket.
public struct MetricBucket: Sendable, Equatable {
    /// The inclusive upper bound.
    public var upperBound: Double
    /// The number of values less than or equal to the upper bound.
    public var count: UInt64

    /// Creates a bucket.
    public init(upperBound: Double, count: UInt64) {
        self.upperBound = upperBound
        self.count = count
    }
}

extension MetricFamily.Sample {
    func precedes(_ other: MetricFamily.Sample) -> Bool {
        labels.lexicographicallyPrecedes(other.labels) {
            ($0.name, $0.value) < ($1.name, $1.value)
        }
    }
}

/// The labels of a sample, in the order of their names.
struct MetricLabels: Hashable {
    var pairs: [MetricFamily.Label] = []

    /// Of two dimensions with the same name, the last counts.
    init(_ dimensions: [(String, String)], isHistogram: Bool) {
        for (name, value) in dimensions {
            var name = MetricName.label(name)
            // The name of a bucket's bound is taken.
            if isHistogram, name == "le" { name = "le_" }
            pairs.removeAll { $0.name == name }
            pairs.append(MetricFamily.Label(name: name, value: value))
        }
        pairs.sort { $0.name < $1.name }
    }
}

/// Names as Prometheus allows them: `[a-zA-Z_:][a-zA-Z0-9_:]*`, of labels without colons.
enum MetricName {
    static func of(_ label: String, suffix: String) -> String {
        let name = sanitized(label) { $0 == ":" }
        return name.hasSuffix(suffix) ? name : name + suffix
    }

    static func label(_ name: String) -> String {
        let name = sanitized(name) { _ in false }
        // Names that begin with two are Prometheus's own.
        return name.hasPrefix("__") ? "x" + name : name
    }

    private static func sanitized(_ text: String, _ isFine: (Character) -> Bool) -> String {
        var name = ""
        for character in text {
            let isAllowed =
                character.isASCII && (character.isLetter || character.isNumber || character == "_")
            if name.isEmpty, character.isASCII, character.isNumber { name = "_" }
            name.append(isAllowed || isFine(character) ? character : "_")
        }
        return name.isEmpty ? "_" : name
    }
}
