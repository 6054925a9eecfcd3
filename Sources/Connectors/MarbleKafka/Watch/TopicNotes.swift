/// What a source stores to notice that its topic has changed in ways that offsets don't show (`docs/formats/kafka.md`).
struct TopicNotes: Codable, Sendable, Equatable {
    /// A message by which the source recognizes its topic.
    struct Anchor: Codable, Sendable, Equatable {
        var partition: Int
        var offset: Int64
        var hash: UInt32
    }

    /// It moves only after it was found again, so a source that has read from a recreated topic still has one of the original.
    var anchor: Anchor?
    /// The source has all messages that were committed before this time, in milliseconds since 1970.
    var completeTime: Int64?
    /// When the source found that compaction may have removed unread tombstones.
    var missedDeletesTime: Int64?
}
