/// How fast and how often a node verifies its files.
package struct ScrubSettings: Sendable {
    /// 0 turns scrubbing off.
    package var bytesPerSecond: Int
    /// From the end of a pass to the start of the next.
    package var interval: Duration

    package init(bytesPerSecond: Int, interval: Duration) {
        (self.bytesPerSecond, self.interval) = (bytesPerSecond, interval)
    }
}

/// What a node's scrubber has done since the node started.
package struct ScrubStatus: Sendable {
    package struct Tally: Sendable {
        private static let messageCountMax: Int = 20

        package var fileCount: Int = 0
        package var byteCount: Int = 0
        package var damagedCount: Int = 0
        /// About the first damaged files.
        package var damage: [String] = []

        mutating func add(_ finding: FileVerifier.Finding) {
            fileCount += 1
            byteCount += finding.byteCount
            damagedCount += finding.damage.count
            damage += finding.damage.prefix(Self.messageCountMax - damage.count)
        }
    }

    /// Nil between passes.
    package var current: Tally?
    /// Of the last complete pass.
    package var last: Tally?
    package var total = Tally()
    package var passCount: Int = 0
    /// Why the last pass left files out. It is repeated soon.
    package var failure: String?
    /// Whether an operator has requested a pass that hasn't begun.
    package var isRequested: Bool = false
    /// When the last complete pass ended, which may have been before the node started.
    var endedAt: Instant?
    /// The damaged log segments whose repair has to wait.
    var damagedSegments: Set<UInt64> = []
}
