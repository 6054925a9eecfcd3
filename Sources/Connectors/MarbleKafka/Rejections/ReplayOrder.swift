/// Decides which rejected messages would undo the effect of later ones. It does no I/O.
///
/// Offsets order the messages of one partition, and timestamps those of different partitions.
struct ReplayOrder {
    /// What a message changes, as far as it is known.
    struct Footprint {
        var place: MessagePlace
        var timestamp: Int64?
        var messageKey: [UInt8]?
        /// The identities of primary keys.
        var deleted: [UInt8]?
        var upserted: [UInt8]?
        var truncates: Bool = false
        /// No row has such a key, although the message may widen the column.
        var hasInvalidKey: Bool = false
        /// Why the message can't be decoded.
        var failure: String?
    }

    private enum Subject: Hashable {
        case row([UInt8])
        /// Stands for the row of a message that can't be decoded, because it was corrected in the error table.
        case messageKey([UInt8])
        case anyRow, truncation
    }

    private(set) var rejected: [MessagePlace: Footprint] = [:]
    /// For the subjects of rejected messages, the latest applied messages by partition.
    private var latest: [Subject: [Int: (offset: Int64, timestamp: Int64)]] = [
        .anyRow: [:], .truncation: [:],
    ]
    /// By partition, the last offset that has expired, and that the error table lacks.
    private var unknown: [Int: Int64] = [:]

    mutating func add(rejected message: Footprint) {
        rejected[message.place] = message
        for case let key? in [message.deleted, message.upserted] { latest[.row(key)] = [:] }
        if let key = message.messageKey { latest[.messageKey(key)] = [:] }
    }

    /// Adds a message of the topic, after all rejected ones.
    mutating func add(read message: Footprint) {
        guard rejected[message.place] == nil else { return }
        var subjects: [Subject] = [message.deleted, message.upserted].compactMap {
            $0.map(Subject.row)
        }
        if message.hasInvalidKey || message.failure != nil, let key = message.messageKey {
            subjects.append(.messageKey(key))
        }
        if message.truncates { subjects.append(.truncation) }
        for subject in subjects + [.anyRow] {
            let earlier = latest[subject]?[message.place.partition]?.timestamp ?? 0
            latest[subject]?[message.place.partition] = (
                message.place.offset, max(earlier, message.timestamp ?? .max)
            )
        }
    }

    /// Records the first retained offset of each partition, after all rejected messages.
    mutating func expire(before starts: [Int64]) {
        for (partition, start) in starts.enumerated() {
            var last = MessagePlace(partition: partition, offset: start - 1)
            while rejected[last] != nil { last.offset -= 1 }
            unknown[partition] = last.offset
        }
    }

    /// Nil if the whole message can be applied.
    func restriction(at place: MessagePlace) -> MessageBatch.Restriction? {
        guard let message = rejected[place] else {
            return .rejected("the error table changed during the replay")
        }
        if let failure = message.failure { return .rejected(failure) }
        func successor(_ subject: Subject?) -> MessagePlace? {
            subject.flatMap { latest[$0] }?
                .first {
                    $0 == place.partition
                        ? $1.offset > place.offset : $1.timestamp >= message.timestamp ?? 0
                }
                .map { MessagePlace(partition: $0, offset: $1.offset) }
        }
        let ofDelete = successor(message.deleted.map(Subject.row))
        let ofUpsert = successor(message.upserted.map(Subject.row))
        // An update of the primary key changes two rows.
        let hasEffect =
            message.deleted != nil && ofDelete == nil || message.upserted != nil && ofUpsert == nil
        if let later = successor(message.truncates ? .anyRow : .truncation)
            ?? successor(message.messageKey.map(Subject.messageKey))
            ?? (hasEffect ? nil : ofUpsert ?? ofDelete)
        {
            return .rejected(
                ErrorTable.superseded
                    + "offset \(later.offset) of partition \(later.partition) has changed the row since"
            )
        }
        guard place.offset > unknown[place.partition] ?? -1 else {
            return .rejected(
                "later messages have expired, so a replay could overwrite a newer row; to accept that, add --skip-expired to --replay"
            )
        }
        return ofDelete != nil ? .onlyUpsert : ofUpsert != nil ? .onlyDelete : nil
    }
}
