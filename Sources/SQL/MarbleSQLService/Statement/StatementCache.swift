internal import MarbleArrow
internal import MarbleSQLProcess

/// What was derived from statements' texts and the catalog. Clients send the same texts again and again.
///
/// Only callers that see the same tables share a value.
final class StatementCache<Value: Sendable>: Sendable {
    private struct Key: Hashable {
        var sql: ExactText
        var visibility: [[ExactText]]?
        var session: NameSession?
    }

    private static var textByteCountMax: Int { 10_000 }
    /// Each entry counts as at least this many bytes.
    private static var entryByteCountMin: Int { 8 << 10 }
    private static var entryByteCountMax: Int { 2 << 20 }

    private let known = BoundedCache<Key, (value: Value, catalogVersion: Int)>(costMax: 8 << 20)

    /// - Parameter catalogVersion: as long as it is the same, so are the tables' columns.
    func find(_ sql: String, for access: TableAccess, catalogVersion: Int) -> Value? {
        guard sql.utf8.count <= Self.textByteCountMax else { return nil }
        let key = Key(sql: sql.exact, visibility: access.visibility, session: access.session)
        return known[key].flatMap { $0.catalogVersion == catalogVersion ? $0.value : nil }
    }

    /// - Parameter byteCount: an estimate of the value's memory.
    func remember(
        _ value: Value, byteCount: Int, of sql: String, for access: TableAccess, catalogVersion: Int
    ) {
        guard sql.utf8.count <= Self.textByteCountMax, byteCount <= Self.entryByteCountMax else {
            return
        }
        let key = Key(sql: sql.exact, visibility: access.visibility, session: access.session)
        known.insert(
            (value, catalogVersion), for: key,
            cost: max(sql.utf8.count + byteCount, Self.entryByteCountMin))
    }
}
