internal import Foundation
internal import MarbleArrow
internal import MarbleSQLProcess

/// The current columns of views whose sources have changed since their creation.
///
/// Only callers that see the same tables share an entry.
final class ReboundViews: Sendable {
    struct Entry: Sendable {
        /// Nil if the view can't be queried.
        var definition: ViewDefinition?
        /// A hash of everything that the columns depend on; nil if the entry holds only for its catalog version.
        var fingerprint: UInt64?
        /// For this version and session, the fingerprint is known to be current.
        var catalogVersion: Int
        var session: NameSession?

        /// An estimate.
        fileprivate var byteCount: Int {
            guard let definition else { return 512 }
            return 512 + definition.query.utf8.count + 2 * definition.schema.count
                + 32 * definition.sources.count
        }
    }

    private struct Key: Hashable {
        var view: ExactText
        var visibility: [[ExactText]]?
    }

    /// As much as the definitions of all views can take.
    private let known = BoundedCache<Key, Entry>(costMax: 64 << 20)

    /// - Parameter view: a stored name.
    func find(_ view: String, for access: TableAccess) -> Entry? {
        known[Key(view: view.exact, visibility: access.visibility)]
    }

    func remember(_ entry: Entry, of view: String, for access: TableAccess) {
        let key = Key(view: view.exact, visibility: access.visibility)
        known.insert(entry, for: key, cost: entry.byteCount)
    }
}
