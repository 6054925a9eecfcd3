internal import MarbleArrow

/// What the constraints and triggers of a target allow the sink to do with its rows.
struct TargetRules {
    /// Whether a row can be valid only together with others, so that one statement must apply all changes of a transaction.
    private(set) var linksRows: Bool = false
    /// Whether an update may run as a delete and an insert in one statement, which frees its unique values for other rows.
    private(set) var allowsReinsertion: Bool = true
    private(set) var hasTriggers: Bool = false
    /// Whether a trigger may replace the values that the sink writes.
    private(set) var hasWriteTriggers: Bool = false
    /// Whether a trigger may store a new row in another table, and so hide it from the statement's count.
    private(set) var redirectsRows: Bool = false
    /// The foreign keys that the writer of another table may satisfy later.
    private(set) var externalKeys: Set<String> = []

    /// A foreign key whose action may change delivered rows in response to the sink's changes.
    private(set) var cyclicKey: String?
    /// Whether a foreign key would take the update of a row without a key for a delete, and pass that on.
    private(set) var cascadesUpdatesAsDeletes: Bool = false

    /// - Parameter key: the names of the key's columns in `table`.
    init(_ table: ExistingTable?, key: [String]?) {
        guard let table else { return }
        linksRows =
            table.hasConstraintTriggers || !table.foreignKeys.isEmpty
            || table.uniqueKeys.contains { columns in
                key?.allSatisfy { name in columns.contains { $0?.exact == name.exact } } != true
            }
        // Only `NO ACTION` accepts a replacement for a deleted row, and a replacement would not run the action of an update.
        allowsReinsertion =
            !table.isInherited
            && table.foreignKeys.allSatisfy {
                !$0.isIncoming || $0.action == "a" && Set($0.cascading).isSubset(of: key ?? [])
            }
        if table.foreignKeys.contains(where: { $0.isIncoming && $0.hasAction }) {
            let own = table.foreignKeys.filter { $0.isOutgoing && $0.hasAction }
            cyclicKey = (own.first(where: \.isIncoming) ?? own.first)?.name
        }
        cascadesUpdatesAsDeletes = key == nil && table.cascades
        (hasTriggers, redirectsRows) = (table.hasTriggers, table.isInherited)
        hasWriteTriggers = table.hasWriteTriggers
        externalKeys = Set(table.foreignKeys.filter { $0.isIncoming != $0.isOutgoing }.map(\.name))
    }
}
