import MarbleRaft

/// The replicated state of a table's durable change feed (`docs/formats/change-journal.md`). The changes themselves are the rows
/// of hidden tables, its segments.
struct ChangeJournal: Sendable, Equatable {
    /// A hidden table without a key, which has the changes after an entry and up to the next segment.
    struct Segment: Sendable, Equatable {
        /// The entry that created it.
        var begin: RaftIndex
        /// Whether that entry changed the table's columns.
        var changesColumns: Bool

        /// Distinguishes the ID from that of a table which the same entry creates.
        static let idFlag: UInt64 = 1 << 62

        var tableID: UInt64 { Self.idFlag | begin }
    }

    /// Consecutive changes that expire together.
    struct Span: Sendable, Equatable {
        var lastIndex: RaftIndex
        var firstTime: CommitTime
        var lastTime: CommitTime
        var byteCount: Int
    }

    /// A name that another table has lost.
    struct Vacancy: Sendable, Equatable {
        var name: String
        var index: RaftIndex
    }

    /// The entry after which it began to record. It also identifies the journal.
    let begin: RaftIndex
    /// Whether the table was created by that entry, without rows.
    let isWhole: Bool
    /// The oldest first; at least one.
    var segments: [Segment]
    var spans: [Span] = []
    /// The changes that follow those of the segments.
    var tail: JournalTail = JournalTail()
    /// The last change that has expired; 0 if none has.
    var expiredIndex: RaftIndex = 0
    /// The latest commit time. Times never decrease, even if the next leader's clock is behind.
    var time: CommitTime
    /// The mean size of a row in recent writes of whole rows.
    var rowByteCount: Int = 0
    /// Before this entry, the table's name may have been another table's, or only views read the journal, which then may
    /// have gaps. Subscribers can't resume there.
    var nameIndex: RaftIndex = 0
    /// The oldest first.
    var vacancies: [Vacancy] = []
    /// The latest vacancy that is no longer listed.
    var unlistedVacancyIndex: RaftIndex = 0

    private static let vacancyCountMax: Int = 64
    /// The size limit for the changes that views or sinks haven't consumed, without `keep_changes_bytes`.
    static let backlogByteCountMax: Int = 16 << 30
    /// A period and a size limit are each divided into about this many spans.
    private static let spanCount: Int = 100
    private static let spanDurationMin: Duration = .milliseconds(100)
    /// The size limit spares the latest span for this long, so that connected subscribers receive a write of any size.
    private static let latestSpanDuration: Duration = .seconds(5)

    init(begin: RaftIndex, isWhole: Bool, time: CommitTime) {
        self.begin = begin
        self.isWhole = isWhole
        self.time = time
        segments = [Segment(begin: begin, changesColumns: false)]
    }

    /// The journal of the table that replaces this one's. Only sinks read the changes before its `begin`.
    func successor(at index: RaftIndex) -> ChangeJournal {
        precondition(!tail.isOpen, "a tail can't refer to the rows of a replaced table")
        var next = ChangeJournal(begin: index, isWhole: false, time: time)
        next.segments = segments + [Segment(begin: index, changesColumns: true)]
        (next.spans, next.expiredIndex, next.rowByteCount) = (spans, expiredIndex, rowByteCount)
        return next
    }

    /// The segment that takes new changes.
    var openSegment: Segment { segments[segments.count - 1] }

    /// The last entry that has changes.
    var lastIndex: RaftIndex { spans.last?.lastIndex ?? expiredIndex }

    /// The earliest entry after which a subscriber can resume.
    var resumeIndexMin: RaftIndex { max(begin, expiredIndex, nameIndex) }

    /// Whether it has all changes after an entry; 0 stands for the table's beginning.
    func reachesBack(to index: RaftIndex) -> Bool {
        index >= resumeIndexMin || (index == 0 && isWhole && expiredIndex == 0)
    }

    /// Whether `resumeIndexMin` is the entry that gave its table `keep_changes`, or created it. Views may have read it earlier.
    func isComplete(forSubscribersOf name: String) -> Bool {
        resumeIndexMin == begin || nameIndex > vacancyIndex(of: name) && nameIndex > expiredIndex
    }

    /// Like `reachesBack(to:)`, for a view's position.
    func reachesBack(toView index: RaftIndex) -> Bool { index >= max(begin, expiredIndex) }

    /// The size of the spans that have changes after an entry.
    func byteCount(after index: RaftIndex) -> Int {
        spans.reduce(0) { $0 + ($1.lastIndex > index ? $1.byteCount : 0) }
    }

    /// The segment with the first changes after an entry, and the one that follows it.
    func segment(after index: RaftIndex) -> (segment: Segment, next: Segment?) {
        let position: Int = segments.lastIndex { $0.begin <= index } ?? 0
        return (segments[position], segments.dropFirst(position + 1).first)
    }

    // MARK: Expiry

    /// Accounts for a change at the journal's `time`.
    ///
    /// - Parameter isHeld: a stopped sink makes spans long. They must remain small, or the default limit would remove the latest
    ///   changes too, which others still need. Release 0.4.0 doesn't divide spans by that limit.
    mutating func add(
        byteCount: Int, at index: RaftIndex, options: TableOptions, isHeld: Bool = false
    ) {
        let period: Duration = max(
            options.keepChanges ?? time.duration(since: spans.first?.firstTime ?? time), .zero)
        let durationMax: Duration = max(period / Self.spanCount, Self.spanDurationMin)
        let limit = options.keepChangesByteCount ?? (isHeld ? Self.backlogByteCountMax : .max)
        let byteCountMax = limit / Self.spanCount
        guard let last = spans.last,
            last.lastIndex == index
                || (time.duration(since: last.firstTime) < durationMax
                    && last.byteCount + byteCount <= byteCountMax)
        else {
            return spans.append(
                Span(lastIndex: index, firstTime: time, lastTime: time, byteCount: byteCount))
        }
        spans[spans.count - 1] = Span(
            lastIndex: index, firstTime: last.firstTime, lastTime: time,
            byteCount: last.byteCount + byteCount)
    }

    /// The last entry whose changes are beyond the period or the size limit; nil if there is none.
    ///
    /// - Parameters:
    ///   - consumedIndex: views or sinks still need the later changes, which only the size limit removes.
    ///   - isSuspended: the period is not applied (`ExpirySuspension`).
    func dueIndex(
        at now: CommitTime, options: TableOptions, consumedIndex: RaftIndex?, isSuspended: Bool
    ) -> RaftIndex? {
        var byteCount: Int = spans.reduce(0) { $0 + $1.byteCount }
        var due: RaftIndex?
        for span in spans {
            let age: Duration = now.duration(since: span.lastTime)
            let isSpared: Bool = span.lastIndex == lastIndex && age < Self.latestSpanDuration
            let isTooLarge: Bool = byteCount > options.keepChangesByteCount ?? .max && !isSpared
            let isNeeded: Bool =
                span.lastIndex > consumedIndex ?? .max
                && byteCount <= options.keepChangesByteCount ?? Self.backlogByteCountMax
            let isOld: Bool = options.keepChanges.map { age > $0 && !isSuspended } ?? true
            guard isOld && !isNeeded || isTooLarge else { break }
            (due, byteCount) = (span.lastIndex, byteCount - span.byteCount)
        }
        return due
    }

    /// Forgets the spans up to an entry, and returns the segments that are no longer needed.
    mutating func expire(through index: RaftIndex) -> [Segment] {
        let expired: [Span] = Array(spans.prefix { $0.lastIndex <= index })
        expiredIndex = expired.last?.lastIndex ?? expiredIndex
        spans.removeFirst(expired.count)
        tail.expire(through: expiredIndex)
        vacancies.removeAll { [expiredIndex] in $0.index <= expiredIndex }
        let count: Int = segments.lastIndex { $0.begin <= expiredIndex } ?? 0
        defer { segments.removeFirst(count) }
        return Array(segments.prefix(count))
    }

    /// Records that the tail has become deferred rows of the segment. Those can only expire together, so their spans merge.
    mutating func closeTail() {
        defer { tail.close() }
        guard let first = tail.appends.first, var merged = spans.last,
            let position = spans.firstIndex(where: { $0.lastIndex >= first.index })
        else { return }
        merged.firstTime = spans[position].firstTime
        merged.byteCount = spans[position...].reduce(0) { $0 + $1.byteCount }
        spans.replaceSubrange(position..., with: [merged])
    }

    // MARK: Names

    /// Records that another table was dropped or renamed.
    mutating func noteVacancy(of name: String, at index: RaftIndex) {
        vacancies.removeAll { $0.name == name }
        vacancies.append(Vacancy(name: name, index: index))
        if vacancies.count > Self.vacancyCountMax {
            unlistedVacancyIndex = vacancies.removeFirst().index
        }
    }

    /// No other table has lost a name after this entry.
    func vacancyIndex(of name: String) -> RaftIndex {
        vacancies.first { $0.name == name }?.index ?? unlistedVacancyIndex
    }

    /// Records the table's new name. The changes that only views have read stay hidden, because they can lack columns.
    mutating func noteRename(from old: String, to new: String) {
        let hiddenIndex: RaftIndex = nameIndex > vacancyIndex(of: old) ? nameIndex : 0
        nameIndex = max(hiddenIndex, vacancyIndex(of: new))
    }
}
