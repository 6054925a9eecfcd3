/// What a hold retains, for monitoring. The size and the time are exact to one span of the journal.
package struct HoldStatus: Sendable {
    package let hold: ChangeHold
    package let retainedByteCount: Int
    package let byteCountMax: Int
    /// The commit time of the oldest retained change that is not delivered; nil if there is none.
    package let oldestChangeTime: CommitTime?
    /// Whether the sink must copy its table again.
    package let hasLostChanges: Bool

    fileprivate init(_ hold: ChangeHold, in catalog: Catalog) {
        let journal = hold.loss == nil ? catalog.journals[hold.table] : nil
        self.hold = hold
        retainedByteCount = journal?.byteCount(after: hold.releasedIndex) ?? 0
        byteCountMax =
            catalog.byName[hold.table]?.options.keepChangesByteCount
            ?? ChangeJournal.backlogByteCountMax
        // A span can last for hours, during which a sink delivers its changes.
        oldestChangeTime = journal?.spans.first { $0.lastIndex > hold.releasedIndex }.map {
            max($0.firstTime, min(hold.deliveryTime, $0.lastTime))
        }
        hasLostChanges = journal.map { hold.offered > 0 && $0.expiredIndex > hold.offered } ?? true
    }
}

extension SharedCatalog {
    package func hold(named name: String) -> ChangeHold? { withLock { $0.holds[name] } }

    /// The intact holds of a view whose destinations may keep the rows that leave it.
    package func appendingHolds(of table: String) -> [ChangeHold] {
        withLock { $0.holds.holds(of: table) }.filter { $0.loss == nil && $0.appends != false }
    }

    /// By the bytes of the sinks' names.
    package var holdStatuses: [HoldStatus] {
        let catalog = current
        return catalog.holds.sorted.map { HoldStatus($0, in: catalog) }
    }
}
