import MarbleArrow
import NIOCore

/// Retains the highest sequence that took effect in each recently evicted session, so that a retry is refused instead of written again.
///
/// It determines only responses, so replicas without it have the same tables.
struct EvictedSessions: Sendable, Equatable {
    /// At least this many sessions are retained, and fewer than twice as many.
    static let countMin: Int = 100_000

    /// The keys are the hashes of the sessions' names. When `recent` is full, it replaces `earlier`.
    private var recent: [UInt64: UInt64] = [:]
    private var earlier: [UInt64: UInt64] = [:]

    init() {}

    var count: Int { recent.count + earlier.count }
    var isEmpty: Bool { count == 0 }

    subscript(name: String) -> UInt64? {
        guard !isEmpty else { return nil }
        let hash = name.fingerprint
        return recent[hash] ?? earlier[hash]
    }

    mutating func add(_ sequence: UInt64, of name: String) {
        recent[name.fingerprint] = max(sequence, self[name] ?? 0)
        if recent.count >= Self.countMin { earlier = exchange(&recent, with: [:]) }
    }

    func write(to record: inout ByteBuffer) {
        for sequences in [earlier, recent] {
            record.writeInteger(UInt32(sequences.count), endianness: .little)
            for (hash, sequence) in sequences.sorted(by: { $0.key < $1.key }) {
                record.writeMultipleIntegers(hash, sequence, endianness: .little)
            }
        }
    }

    init(reading record: inout SnapshotRecord) throws(DatabaseError) {
        earlier = try Self.sequences(in: &record)
        recent = try Self.sequences(in: &record)
    }

    private static func sequences(in record: inout SnapshotRecord) throws(DatabaseError)
        -> [UInt64: UInt64]
    {
        var sequences: [UInt64: UInt64] = [:]
        for _ in 0..<(try record.integer(UInt32.self)) {
            let hash = try record.integer(UInt64.self)
            sequences[hash] = try record.integer(UInt64.self)
        }
        return sequences
    }
}
