internal import MarbleArrow
internal import MarbleConnector
internal import MarbleSink

/// What a sink writes to its progress topic in each transaction (`docs/formats/kafka.md`).
struct ProgressRecord: Codable {
    var version: Int = 1
    let sink: String
    let topic: String
    let checkpoint: SinkCheckpoint
    let form: MessageForm
    let marks: TopicMarks
}

/// What the messages of a topic must have in common.
struct MessageForm: Codable {
    let format: String
    let envelope: KafkaSinkOptions.Envelope
    /// Changes whenever equal keys would get different bytes. Nil for appends, whose keys identify nothing.
    let key: String?
    let columnCount: Int
    let columnHash: UInt32

    static func hash(ofColumns fields: some Sequence<ArrowField>) -> UInt32 {
        FNV.hash(fields.map(MessageEncoder.signature).joined(separator: "\0").utf8)
    }

    /// Whether columns have at most been added or widened.
    func isExtended(by fields: [ArrowField]) -> Bool {
        (0...fields.count).contains(columnCount)
            && Self.hash(ofColumns: fields.prefix(columnCount)) == columnHash
    }

    /// Throws unless messages of this form can follow those of another.
    func check(follows old: MessageForm) throws {
        guard format == old.format, envelope == old.envelope else {
            throw ConnectorError(
                "the topic was written with --format \(old.format) --envelope \(old.envelope); specify those, or \(TargetTopic.remedy)"
            )
        }
        guard key == old.key else {
            throw ConnectorError(
                "the key has changed from \(old.key ?? "none") to \(key ?? "none"), so new messages would not replace the old ones; \(TargetTopic.remedy)"
            )
        }
    }
}
