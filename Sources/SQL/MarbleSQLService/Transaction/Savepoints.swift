internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess

/// A transaction's savepoints, the oldest first. Each has a copy of the transaction, which shares its rows.
struct Savepoints: Sendable {
    struct Savepoint: Sendable {
        let name: String
        /// Nil while the transaction has no snapshot.
        var transaction: DatabaseTransaction?
        let forbidsWrites: Bool
        /// How many changing statements and definitions precede it.
        let changeCount: Int
        let definitionCount: Int
        /// Why the transaction can no longer return to it.
        var obstacle: String?
        /// Whether the transaction has since spilled or discarded rows that the copy still has in memory.
        var retainsRows: Bool = false

        /// An estimate of the memory that it doesn't share with the transaction.
        var byteCount: Int {
            MemoryLayout<Savepoint>.stride + name.utf8.count
                + (transaction.map { $0.copyByteCount + (retainsRows ? $0.memoryByteCount : 0) }
                    ?? 0)
        }

        fileprivate mutating func abandon(because obstacle: String) {
            (self.obstacle, transaction) = (obstacle, nil)
        }
    }

    private static let countMax: Int = 100_000
    /// So many of the oldest and of the newest keep their copies. Some drivers never release a savepoint, and the size of all
    /// copies would grow with the square of their number.
    private static let keptCount: Int = 500

    private var stack: [Savepoint] = []
    /// The sum of the savepoints' own byte counts.
    private(set) var byteCount: Int = 0

    mutating func add(_ savepoint: Savepoint) throws(FlightError) {
        guard stack.count < Self.countMax else {
            throw FlightError(
                .resourceExhausted,
                "the transaction has \(Self.countMax) savepoints, which is the limit; release some of them"
            )
        }
        if stack.count >= 2 * Self.keptCount {
            change(at: stack.count - Self.keptCount) {
                $0.abandon(
                    because: "only the oldest and the newest \(Self.keptCount) savepoints are kept")
            }
        }
        stack.append(savepoint)
        byteCount += savepoint.byteCount
    }

    /// Removes a savepoint and the later ones.
    mutating func release(_ name: String) throws(FlightError) {
        let position = try position(of: name)
        let retainsRows = stack[position...].contains { $0.retainsRows }
        remove(from: position)
        if retainsRows { noteFreedRows() }
    }

    /// Returns a savepoint, and removes the later ones.
    mutating func rollBack(to name: String) throws(FlightError) -> Savepoint {
        let position = try position(of: name)
        if let obstacle = stack[position].obstacle {
            throw FlightError(
                .failedPrecondition,
                "the transaction can't be rolled back to savepoint \"\(name)\", because \(obstacle); roll back the whole transaction"
            )
        }
        remove(from: position + 1)
        change(at: position) { $0.retainsRows = false }
        return stack[position]
    }

    /// Applies what no rollback undoes, such as taking the snapshot, to all copies.
    mutating func update(_ body: (inout DatabaseTransaction?) -> Void) {
        for position in stack.indices where stack[position].obstacle == nil {
            change(at: position) { body(&$0.transaction) }
        }
    }

    /// Notes that the first changing statements are committed.
    mutating func noteCommit(changeCount: Int) {
        for position in stack.indices where stack[position].changeCount < changeCount {
            change(at: position) {
                $0.abandon(
                    because: "CREATE, ALTER, DROP or an ingestion has committed later changes")
            }
        }
    }

    /// What `noteFreedRows` would add to `byteCount`.
    var retainableByteCount: Int {
        stack.last.flatMap { $0.retainsRows ? nil : $0.transaction?.memoryByteCount } ?? 0
    }

    /// Notes that the transaction has spilled or discarded rows. Earlier savepoints share theirs with the newest.
    mutating func noteFreedRows() {
        if let last = stack.indices.last { change(at: last) { $0.retainsRows = true } }
    }

    private mutating func change(at position: Int, _ body: (inout Savepoint) -> Void) {
        byteCount -= stack[position].byteCount
        body(&stack[position])
        byteCount += stack[position].byteCount
    }

    private mutating func remove(from position: Int) {
        for savepoint in stack[position...] { byteCount -= savepoint.byteCount }
        stack.removeSubrange(position...)
    }

    private func position(of name: String) throws(FlightError) -> Int {
        if let position = stack.lastIndex(where: { $0.name == name }) { return position }
        throw FlightError(
            .notFound, "savepoint \"\(name)\" does not exist", reason: .objectNotFound,
            cause: SQLDiagnosis(.undefinedSavepoint))
    }
}
