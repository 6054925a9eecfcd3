/// A producer's promise that it has delivered the rows before a time, apart from those within the watermark's delay.
///
/// It is the value of a named position. It applies to each table that a commit has written together with that position, so it
/// needs no grant beyond those of the commit.
package struct WatermarkBound: Sendable, Equatable {
    package var time: CommitTime
    /// What holds the producer back, for people.
    package var detail: String

    private static let prefix: String = "marble.watermark_bound="

    package init(_ time: CommitTime, detail: String = "") {
        (self.time, self.detail) = (time, detail)
    }

    /// Nil for the value of any other position.
    package init?(value: String) {
        guard value.utf8.starts(with: Self.prefix.utf8) else { return nil }
        let rest = value.utf8.dropFirst(Self.prefix.utf8.count)
        let number = rest.prefix { $0 != UInt8(ascii: " ") }
        guard let microseconds = Int64(String(decoding: number, as: UTF8.self)) else { return nil }
        self.init(
            CommitTime(microseconds: microseconds),
            detail: String(decoding: rest.dropFirst(number.count + 1), as: UTF8.self))
    }

}
