import MarbleArrow

/// A named position that states that a client's transaction may have had an effect that no rollback undoes.
///
/// It is committed before the effect, so that any node can answer for a transaction that its own node has lost.
package enum EffectMarker {
    /// Beyond this number, the oldest markers are removed.
    package static let countMax: Int = 2000
    private static let prefix: String = "marble.transaction."
    private static let value: String = "true"

    /// Whether a position is a marker.
    package static func isPositionName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
    }

    /// Whether a transaction has a marker.
    package static func exists(for transaction: String, in positions: NamedPositions) -> Bool {
        positions[name(of: transaction)] != nil
    }

    /// The changes that add a transaction's marker, and remove those of settled transactions and those beyond the limit.
    package static func changes(
        adding transaction: String, removing settled: [String], in positions: NamedPositions
    ) -> [PositionChange] {
        var removed = Set(settled.map(name).filter { positions[$0] != nil })
        let all = positions.named(where: isPositionName)
        if all.count - removed.count >= countMax {
            removed.formUnion(all.sorted { $0.index < $1.index }.prefix(countMax / 8).map(\.name))
        }
        return [PositionChange(name: name(of: transaction), expected: nil, value: value)]
            + removed.sorted().map { PositionChange(name: $0, expected: value, value: nil) }
    }

    /// A transaction's name is a secret, so only its hash is stored.
    private static func name(of transaction: String) -> String {
        prefix + String(transaction.fingerprint, radix: 16)
    }
}
