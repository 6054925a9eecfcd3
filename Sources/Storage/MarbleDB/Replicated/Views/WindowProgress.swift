/// The part of a position that concerns the windows which a watermark closes. All times are in microseconds since 1970.
///
/// It outlasts each request for a build, because no window may close twice.
package struct WindowProgress: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case closedMicroseconds = "closedMicroseconds"
        case openMicroseconds = "openMicroseconds"
        case watermarks = "watermarks"
        case stageMicroseconds = "stageMicroseconds"
        case missedMicroseconds = "missedMicroseconds"
        case recordedIndex = "recordedIndex"
        case pendingLateTimes = "pendingLateTimes"
    }

    /// The windows that end by this time are closed.
    package var closedMicroseconds: Int64
    /// The start of the oldest open session; nil if there is none.
    package var openMicroseconds: Int64?
    /// Those of the view's streams at the position, in their order.
    package var watermarks: [Int64]
    /// For a replacement that has yet to rebuild the table that it took over: the time by which its own stages are closed.
    package var stageMicroseconds: Int64?
    /// The view's watermark when one of its sources was replaced, until it is rebuilt.
    package var missedMicroseconds: Int64?
    /// For a replacement that has yet to replay its predecessor's pending changes: the entry after which the journals have all its columns.
    package var recordedIndex: UInt64?
    /// The event times of the late rows that the view lacked before a change of a stream, in case that has discarded its journal.
    package var pendingLateTimes: ClosedRange<Int64>?

    /// False while a stream has no watermark yet.
    package var hasClosed: Bool { closedMicroseconds > CommitTime.beginning.microseconds }

    /// The watermarks of a view's streams, in the order of another view's; nil unless both have the same streams.
    package func watermarks(of view: MaterializedView, for other: MaterializedView) -> [Int64]? {
        let known = Dictionary(zip(view.streams.map(\.table), watermarks)) { first, _ in first }
        let found = other.streams.compactMap { known[$0.table] }
        return found.count == other.streams.count && found.count == view.streams.count ? found : nil
    }

    package mutating func notePendingLateRows(_ times: ClosedRange<Int64>) {
        let known: ClosedRange<Int64> = pendingLateTimes ?? times
        pendingLateTimes =
            min(known.lowerBound, times.lowerBound)...max(known.upperBound, times.upperBound)
    }

    package init(closed: CommitTime, watermarks: [CommitTime]) {
        (closedMicroseconds, self.watermarks) = (
            closed.microseconds, watermarks.map(\.microseconds)
        )
    }
}

extension MaterializedView {
    /// Whether watermarks close its windows, instead of the clock.
    package var followsWatermarks: Bool { freeze?.watermarkDelayMicroseconds != nil }

    /// How long after its end a window closes.
    package var watermarkDelay: Duration { .microseconds(freeze?.watermarkDelayMicroseconds ?? 0) }

    /// The tables whose watermarks close its windows.
    package var streams: [RetentionRule] { followsWatermarks ? freeze?.retentionRules ?? [] : [] }

    /// Whether it reads the expired rows of its sources as deletes.
    package var followsExpiry: Bool { freeze == nil || freeze?.followsExpiry == true }

    /// The earliest event time of a stream's rows that the open windows may need.
    package func openTime(of stream: RetentionRule, at progress: WindowProgress?) -> CommitTime {
        guard let progress else { return .beginning }
        let closed = CommitTime(microseconds: progress.closedMicroseconds)
        let start = closed.rewound(by: .seconds(min(stream.secondsMin, 1e11)) - watermarkDelay)
        return min(start, progress.openMicroseconds.map(CommitTime.init(microseconds:)) ?? start)
    }
}

extension Catalog {
    /// The time as of which rows with a retention period may expire without being missed by a view's open windows.
    func expiryTime(before view: MaterializedView, _ rule: RetentionRule, period: Duration)
        -> CommitTime
    {
        view.openTime(of: rule, at: ViewProgress(of: view, in: positions)?.position.windows)
            .rewound(by: .zero - period)
    }
}
