/// Finds the table names that differ from a name only in case, without examining the others.
struct TableSpellings: Sendable {
    private var names: [String: [String]] = [:]

    mutating func insert(_ name: String) { names[name.lowercased(), default: []].append(name) }

    mutating func remove(_ name: String) {
        let others: [String] = self[name].filter { $0 != name }
        names[name.lowercased()] = others.isEmpty ? nil : others
    }

    subscript(name: String) -> [String] { names[name.lowercased()] ?? [] }
}
