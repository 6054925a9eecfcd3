internal import MarbleArrow
internal import NIOConcurrencyHelpers

/// What was derived from statements' texts and the catalog. Clients send the same texts again and again.
final class StatementCache<Value: Sendable>: Sendable {
    private struct Known {
        var catalogVersion = 0
        var values: [ExactText: Value] = [:]
    }

    private static var countMax: Int { 1000 }
    private static var textByteCountMax: Int { 10_000 }

    private let known = NIOLockedValueBox(Known())

    /// - Parameter catalogVersion: as long as it is the same, so are the tables' columns.
    func find(_ sql: String, catalogVersion: Int) -> Value? {
        known.withLockedValue { $0.catalogVersion == catalogVersion ? $0.values[sql.exact] : nil }
    }

    func remember(_ value: Value, of sql: String, catalogVersion: Int) {
        guard sql.utf8.count <= Self.textByteCountMax else { return }
        known.withLockedValue { known in
            if known.catalogVersion != catalogVersion || known.values.count >= Self.countMax {
                known = Known(catalogVersion: catalogVersion)
            }
            known.values[sql.exact] = value
        }
    }
}
