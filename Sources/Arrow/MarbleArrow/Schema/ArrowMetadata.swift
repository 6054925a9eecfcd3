/// The custom key-value metadata of a schema or a field, in insertion order.
///
/// The format allows duplicate keys; `subscript` returns the first match.
public struct ArrowMetadata: Sendable, Hashable, ExpressibleByDictionaryLiteral {
    /// One key with its value.
    public struct Entry: Sendable, Hashable {
        /// The key.
        public var key: String
        /// The value.
        public var value: String

        /// Creates an entry.
        public init(key: String, value: String) {
            self.key = key
            self.value = value
        }
    }

    /// The entries in order.
    public var entries: [Entry]

    /// Creates metadata from entries.
    public init(_ entries: [Entry] = []) {
        self.entries = entries
    }

    public init(dictionaryLiteral elements: (String, String)...) {
        entries = elements.map { Entry(key: $0.0, value: $0.1) }
    }

    /// Whether there are no entries.
    public var isEmpty: Bool {
        entries.isEmpty
    }

    /// The value of the first entry with the key. Setting replaces it, appends it, or, with nil,
    /// removes every entry with the key.
    public subscript(key: String) -> String? {
        get {
            entries.first { $0.key == key }?.value
        }
        set {
            guard let newValue else {
                entries.removeAll { $0.key == key }
                return
            }
            if let index = entries.firstIndex(where: { $0.key == key }) {
                entries[index].value = newValue
            } else {
                entries.append(Entry(key: key, value: newValue))
            }
        }
    }
}
