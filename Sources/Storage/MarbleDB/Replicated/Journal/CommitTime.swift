import Foundation
import MarbleArrow
import MarbleArrowNIO
import MarbleReplication
import NIOCore

/// A time on the clock of the root's leader.
package struct CommitTime: Sendable, Comparable {
    /// Since 1970, in UTC.
    package var microseconds: Int64

    package init(microseconds: Int64) { self.microseconds = microseconds }

    /// This node's clock. State machines must not read it.
    package static var now: CommitTime {
        CommitTime(microseconds: Int64(Date().timeIntervalSince1970 * 1e6))
    }

    package static func < (left: CommitTime, right: CommitTime) -> Bool {
        left.microseconds < right.microseconds
    }

    func duration(since earlier: CommitTime) -> Duration {
        .microseconds(microseconds) - .microseconds(earlier.microseconds)
    }

    /// The time that precedes this one by a duration.
    package func rewound(by duration: Duration) -> CommitTime {
        let amount: Int128 = duration.attoseconds / 1_000_000_000_000
        return CommitTime(microseconds: Int64(clamping: Int128(microseconds) - amount))
    }

    /// Separates a payload into its time, if it has one, and the command that it wraps.
    static func split(_ payload: ByteBuffer) throws(DatabaseError) -> (
        time: CommitTime?, command: ByteBuffer
    ) {
        guard CommandFormat.operation(of: payload) == .timed else { return (nil, payload) }
        let prefix = try CommandDecoder.prefix(of: ArrowBuffer(payload))
        return (
            CommitTime(microseconds: Int64(bitPattern: prefix.sequence)),
            try CommandDecoder.slice(payload, prefix.body)
        )
    }

    /// What the leader permits the journals; 0 for a payload without a time.
    static func flags(of payload: ByteBuffer) -> UInt8 {
        guard CommandFormat.operation(of: payload) == .timed else { return 0 }
        return payload.getInteger(at: payload.readerIndex + CommandFormat.layoutOffset) ?? 0
    }

    /// Adds the time to those commands that a journal needs it for. The clock is read only if there is one.
    static func stamp(
        _ payloads: [ByteBuffer], in database: Database, now: () -> CommitTime
    ) -> [ByteBuffer] {
        let catalog: SharedCatalog = database.catalog
        // A watermark needs the time of the same commands.
        let hasJournals: Bool = catalog.withLock { !$0.journals.isEmpty || !$0.watermarks.isEmpty }
        func needsTime(_ payload: ByteBuffer) -> Bool {
            guard hasJournals || CommandFormat.operation(of: payload)?.isWrite == false,
                let prefix = try? CommandDecoder.prefix(
                    of: ArrowBuffer(Verdict.command(in: payload)))
            else { return false }
            // A rollup that is rebuilt keeps the buckets that were frozen at this time.
            if prefix.isFollowed { return true }
            switch prefix.operation.traits.time {
            case .always: return true
            case .never: return false
            case .ifAnyJournal: return hasJournals
            case .ifJournaled:
                return prefix.part?.role != .goesOn
                    && catalog.withLock { $0.byID[prefix.tableID] }.map {
                        $0.options.watermark != nil || catalog.hasJournal($0.name)
                    } == true
            }
        }
        func allowsTail(_ payload: ByteBuffer) -> Bool {
            guard let prefix = try? CommandDecoder.prefix(of: ArrowBuffer(payload)),
                prefix.operation.isWrite, !prefix.hasPieces
            else { return false }
            return catalog.withLock { $0.byID[prefix.tableID] }?.supportsJournalTail == true
                && database.membersHave(.journalTails)
        }
        guard payloads.contains(where: needsTime) else { return payloads }
        let time: CommitTime = now()
        let narrows = !catalog.views.isEmpty && database.mayOptimize(with: .narrowJournals)
        return payloads.map { payload in
            guard needsTime(payload) else { return payload }
            let operation =
                narrows ? CommandFormat.operation(of: Verdict.command(in: payload)) : nil
            return CommandEncoder.timed(
                payload, at: time, mayOpenTail: allowsTail(payload),
                mayOmitColumns: operation?.traits.footprint == .rows)
        }
    }
}

extension CommitTime {
    /// A value of a timestamp or date column; nil for a null, and for any other type.
    init?(in column: ArrowArray, at row: Int) {
        let nanoseconds: Int128
        switch column.type {
        case .timestamp(.nanosecond, _): nanoseconds = 1
        case .timestamp(.microsecond, _): nanoseconds = 1000
        case .timestamp(.millisecond, _), .date64: nanoseconds = 1_000_000
        case .timestamp(.second, _): nanoseconds = 1_000_000_000
        case .date32: nanoseconds = 86_400_000_000_000
        default: return nil
        }
        guard case .int(let value) = column.value(at: row) else { return nil }
        self.init(microseconds: Int64(clamping: Int128(value) * nanoseconds / 1000))
    }
}
