internal import MarbleDB
internal import MarbleSQLSyntax

/// Detects that a transaction has replaced a temporary table or view whose earlier contents it has read. No rollback restores
/// those, so a retry would compute another result.
struct TemporaryInputs: Sendable {
    /// What a statement does to the object with its name.
    enum Step: Sendable {
        case create, createIfMissing, drop
        /// A drop after which the name stands for a permanent object.
        case uncover
    }

    /// The names that were read before the transaction had determined their contents.
    private var inputs: Set<[UInt8]> = []
    /// The names that a retry would drop or create again before it reads them.
    private var determined: Set<[UInt8]> = []
    /// The names that `IF NOT EXISTS` has found.
    private var kept: Set<[UInt8]> = []
    private var created: Set<[UInt8]> = []
    private var overwritten: Set<[UInt8]> = []
    private var hasUncovered: Bool = false

    var areOverwritten: Bool { hasUncovered || !overwritten.isEmpty }

    mutating func noteReads(of names: [String]) {
        inputs.formUnion(names.map(Self.key).filter { !determined.contains($0) })
    }

    /// - Parameter isApplied: false for a statement that had nothing to do.
    mutating func note(_ step: Step, of name: String, isApplied: Bool) {
        let key = Self.key(name)
        guard isApplied else {
            if step == .createIfMissing { kept.insert(key) }
            return
        }
        let isCreation = step == .create || step == .createIfMissing
        if isCreation { created.insert(key) }
        if step == .uncover, !created.contains(key) {
            // A retry would drop the permanent object.
            hasUncovered = true
        } else if !inputs.contains(key) {
            if step != .createIfMissing { determined.insert(key) }
        } else if !isCreation, !kept.contains(key) {
            // A retry either creates the object as the first attempt did, or fails because it is missing.
            overwritten.remove(key)
        } else {
            overwritten.insert(key)
        }
    }

    /// A temporary object hides the permanent one with its name, so both have one key.
    private static func key(_ stored: String) -> [UInt8] {
        (QualifiedName(temporary: stored)?.name ?? stored).sqlKey
    }
}
