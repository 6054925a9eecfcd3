internal import MarbleArrow
internal import MarbleSQLSyntax
internal import Synchronization

/// The plans of recent small queries that no call is using. Calls that run the same query at once have a plan each.
final class KeptQueries: Sendable {
    /// A plan, and when it was made.
    struct Entry: Sendable {
        let query: KeptQuery
        let creation: ContinuousClock.Instant
        fileprivate let hash: Int

        init(_ query: KeptQuery, at now: ContinuousClock.Instant) {
            (self.query, creation, hash) = (query, now, query.key.hashValue)
        }

        /// An estimate of the plan's memory.
        fileprivate var byteCount: Int {
            32 << 10 + 100 * (query.key.head.text.utf8.count + query.key.tail.text.utf8.count)
                + 1024 * query.key.fields.count
        }
    }

    private static let byteCountMax: Int = 8 << 20
    /// The optimizer evaluates some casts with the current offset of the session's time zone, which changes twice a year.
    private static let lifetime: Duration = .seconds(10)

    /// The least recently used first.
    private let idle: Mutex<(entries: [Entry], byteCount: Int)> = Mutex(([], 0))

    /// Removes and returns a plan; nil if there is none.
    func take(_ key: KeptQuery.Key, at now: ContinuousClock.Instant) -> Entry? {
        let hash = key.hashValue
        let entry: Entry? = idle.withLock { idle in
            let found = idle.entries.lastIndex { $0.hash == hash && $0.query.key == key }
            guard let entry = found.map({ idle.entries.remove(at: $0) }) else { return nil }
            idle.byteCount -= entry.byteCount
            return entry
        }
        return entry.flatMap { now - $0.creation < Self.lifetime ? $0 : nil }
    }

    /// Adds a plan, and drops those that exceed the limit.
    func keep(_ entry: Entry) {
        let dropped: [Entry] = idle.withLock { idle in
            idle.entries.append(entry)
            idle.byteCount += entry.byteCount
            var dropped: [Entry] = []
            while idle.byteCount > Self.byteCountMax {
                idle.byteCount -= idle.entries[0].byteCount
                dropped.append(idle.entries.removeFirst())
            }
            return dropped
        }
        // Their connections are closed outside of the lock.
        _ = consume dropped
    }
}
