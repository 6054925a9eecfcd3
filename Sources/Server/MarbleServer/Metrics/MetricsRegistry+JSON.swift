internal import MarbleJSON
internal import MarbleMetrics

extension MetricFamily.Sample {
    /// The labels as the members of a JSON object.
    func writeLabels(to writer: inout JSONWriter) {
        for label in labels { writer.member(label.name, label.value) }
    }

    /// The members `"name", "kind", "labels", "value"`, of a histogram `"count"` and `"sum"` instead of `"value"`.
    func write(of family: MetricFamily, to writer: inout JSONWriter) {
        writer.member("name", family.name)
        writer.member("kind", family.kind.rawValue)
        writer.object("labels", writeLabels)
        switch value {
        case .number(let number): writer.member("value", number)
        case .histogram(let buckets, let sum):
            writer.member("count", buckets.last?.count ?? 0)
            writer.member("sum", sum)
        }
    }
}
