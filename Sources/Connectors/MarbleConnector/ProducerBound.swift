/// The named position by which a source holds back the watermarks of its tables (`docs/formats/sources.md`).
package enum ProducerBound {
    package static func positionName(of source: String) -> String { source + ".source.watermark" }

    /// - Parameters:
    ///   - microseconds: the source has delivered the rows before this time; nil if it doesn't know that of any time.
    ///   - detail: what holds it back, for people.
    package static func value(microseconds: Int64?, detail: String) -> String {
        "marble.watermark_bound=\(microseconds ?? .min) \(detail)"
    }
}
