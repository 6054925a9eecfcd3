extension Sequence {
    /// The elements by a key, in the order of the keys. A dictionary's order would differ between nodes.
    func groups<Key: Hashable & Comparable>(by key: (Element) -> Key) -> [(
        key: Key, value: [Element]
    )] {
        Dictionary(grouping: self, by: key).sorted { $0.key < $1.key }
    }
}
