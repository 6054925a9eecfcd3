/// What a transaction has done that no rollback undoes. A client that repeated the transaction would do it twice.
struct LastingEffects: Sendable {
    static let definition: String = "CREATE, ALTER or DROP had already taken effect"
    static let unknown: String = "a part of the transaction may have taken effect"

    static func creation(of table: String) -> String {
        "an ingestion may have created table \"\(table)\""
    }

    static func ingestion(into table: String) -> String {
        "an ingestion into table \"\(table)\" ran outside the transaction"
    }

    /// The effects of the latest transactions that the node has rolled back on its own. Their clients may not know that yet.
    private var aborted: [(transaction: String, effect: String)] = []

    /// The transactions whose `EffectMarker` is obsolete, because their client has ended them, or they had no effect after all.
    /// The commit of this node's next marker removes theirs.
    private(set) var settled: [String] = []

    private static let countMax: Int = 2000

    mutating func settle(_ transaction: SQLTransaction) {
        if transaction.marker == .committed { settled.append(transaction.name) }
    }

    mutating func forgetSettled(_ names: Set<String>) { settled.removeAll(where: names.contains) }

    mutating func noteAbort(of transaction: SQLTransaction) {
        guard let effect = transaction.lastingEffect else { return }
        if aborted.count == Self.countMax { aborted.removeFirst() }
        aborted.append((transaction.name, effect))
    }

    func effect(ofAborted name: String) -> String? {
        aborted.last { $0.transaction == name }?.effect
    }
}
