import MarbleArrow
package import MarbleQuery

/// How many values of a sequence the nodes have reserved. It is a named position, so it is replicated, backed up and restored
/// with the rows.
package struct SequenceCounter: Sendable {
    /// Distinguishes it from an earlier counter of the same sequence, which was removed with the last table that used it.
    package let epoch: UInt64
    package let count: UInt64

    private static let prefix: String = "marble.sequence."

    package init(epoch: UInt64, count: UInt64) { (self.epoch, self.count) = (epoch, count) }

    /// Nil until the first value is reserved.
    package init?(id: String, in positions: NamedPositions) {
        guard
            let numbers = positions[Self.prefix + id]?.value.split(separator: " ").compactMap({
                UInt64($0)
            }), numbers.count == 2
        else { return nil }
        self.init(epoch: numbers[0], count: numbers[1])
    }

    private var text: String { "\(epoch) \(count)" }

    /// Stores it, unless another node has changed the counter first.
    package func replacing(_ old: SequenceCounter?, of sequence: SequenceDefinition)
        -> PositionChange
    {
        PositionChange(name: Self.prefix + sequence.id, expected: old?.text, value: text)
    }

    package static func isPositionName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8)
    }

    static func removalOfUnused(in catalog: Catalog) -> [PositionChange] {
        let counters: [String] = catalog.positions.sorted.map(\.name).filter(isPositionName)
        guard !counters.isEmpty else { return [] }
        let sequences: [SequenceDefinition] =
            catalog.byName.values.flatMap { $0.schema.fields.compactMap(\.identity?.sequence) }
            + catalog.objects.all(.sequence).compactMap {
                SequenceDefinition(jsonText: $0.definition)
            }
        let used: Set<String> = Set(sequences.map { prefix + $0.id })
        return counters.filter { !used.contains($0) }.map {
            PositionChange(name: $0, expected: nil, value: nil)
        }
    }
}

extension SharedCatalog {
    /// Returns how many values of a sequence the nodes have reserved, or nil if it has no counter.
    package func reservedCount(of sequence: SequenceDefinition) -> UInt64? {
        SequenceCounter(id: sequence.id, in: positions)?.count
    }
}
