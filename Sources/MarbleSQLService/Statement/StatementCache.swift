internal import MarbleArrow
internal import NIOConcurrencyHelpers

/// What was derived from statements' texts and the catalog. Clients send the same texts again and again.
///
/// Only callers that see the same tables share a value.
final class StatementCache<Value: Sendable>: Sendable {
    private struct Key: Hashable {
        var sql: ExactText
        var visibility: [[ExactText]]?
        var session: NameSession?
    }

    private struct Known {
        var catalogVersion = 0
        var values: [Key: Value] = [:]
    }

    private static var countMax: Int { 1000 }
    private static var textByteCountMax: Int { 10_000 }

    private let known = NIOLockedValueBox(Known())

    /// - Parameter catalogVersion: as long as it is the same, so are the tables' columns.
    func find(_ sql: String, for access: TableAccess, catalogVersion: Int) -> Value? {
        let key = Key(sql: sql.exact, visibility: access.visibility, session: access.session)
        return known.withLockedValue { $0.catalogVersion == catalogVersion ? $0.values[key] : nil }
    }

    func remember(_ value: Value, of sql: String, for access: TableAccess, catalogVersion: Int) {
        guard sql.utf8.count <= Self.textByteCountMax else { return }
        known.withLockedValue { known in
            if known.catalogVersion != catalogVersion || known.values.count >= Self.countMax {
                known = Known(catalogVersion: catalogVersion)
            }
            known.values[
                Key(sql: sql.exact, visibility: access.visibility, session: access.session)] = value
        }
    }
}
