/// A commit before whose changes a refresh closes windows, because those changes are late for them.
package struct WindowCut: Codable, Sendable {
    var index: UInt64
    /// The watermark that precedes the commit, in microseconds since 1970.
    var watermark: Int64
}

/// The state of a refresh that closes windows. Each step applies an *epoch*: the changes up to the next cut.
package struct WindowEpoch: Codable, Sendable {
    /// The first entry that has not been applied, and the watermark that has been reached.
    var start: WindowCut
    /// The watermark after all changes.
    let end: Int64
    /// Nil before the first step.
    var cuts: [WindowCut]?
    /// Whether late changes count for all windows that the refresh closes. That repairs a bad row whose correction was late.
    let isLenient: Bool
    package internal(set) var isFinished: Bool = false
    package internal(set) var ignoredCount: Int = 0
    package internal(set) var lateTimes: ClosedRange<Int64>?
    /// The start of the oldest open session.
    package internal(set) var openMicroseconds: Int64?
    /// The tables that have late changes.
    var lateTables: [String] = []

    /// All times are in microseconds since 1970.
    package init(from old: Int64, to new: Int64, openMicroseconds: Int64?, isLenient: Bool) {
        (start, end, self.openMicroseconds, self.isLenient) = (
            WindowCut(index: 0, watermark: old), new, openMicroseconds, isLenient
        )
    }
}
