/// Finds the target's columns in the stream, which lists the columns of its time in order, but without their numbers.
struct StreamLayout {
    /// An upstream column that a change may have.
    struct Candidate {
        /// Nil if it may have had any name.
        var name: String?
        /// Empty if it may have had any type.
        var types: [UInt32]
        /// Its position in the target; nil if it has been dropped.
        var position: Int?
        var isAdded: Bool = false
    }

    /// In the order of their numbers.
    var candidates: [Candidate]

    /// For each column of the stream, its position in the target, or nil if it is omitted. The result is nil unless the columns
    /// have exactly one interpretation.
    func positions(of columns: [ReplicationMessage.Column]) -> [Int?]? {
        // The interpretations of each prefix of the columns, by its length. Two suffice to show an ambiguity.
        var partial: [Int: Set<[Int?]>] = [0: [[]]]
        var complete: Set<[Int?]> = []
        for candidate in candidates {
            // A change from before a column was added also lacks all later columns.
            if candidate.isAdded { complete.formUnion(partial[columns.count] ?? []) }
            var next = candidate.position == nil ? partial : [:]
            for (count, found) in partial where count < columns.count {
                guard candidate.name == nil || candidate.name == columns[count].name,
                    candidate.types.isEmpty || candidate.types.contains(columns[count].type)
                else { continue }
                next[count + 1, default: []].formUnion(
                    found.prefix(2).map { $0 + [candidate.position] })
            }
            partial = next
        }
        complete.formUnion(partial[columns.count] ?? [])
        return complete.count == 1 ? complete.first : nil
    }
}

extension StreamLayout {
    /// For changes with exactly one definition.
    init(_ shape: TableShape, in target: TargetTable) {
        candidates = shape.columns.map {
            Candidate(name: $0.name, types: [$0.type], position: target.position(of: $0.name))
        }
    }

    /// For the changes between two definitions. Names prove nothing there, because columns can exchange them.
    init(from old: TableShape, to new: TableShape, in target: TargetTable) {
        let numbers =
            old.columns.map(\.number) + stride(from: old.last + 1, through: new.last, by: 1)
        candidates = numbers.map { number in
            let (before, after) = (old.column(number), new.column(number))
            return Candidate(
                types: [before, after].compactMap { $0?.type },
                position: after.flatMap { target.position(of: $0.name) }, isAdded: before == nil)
        }
    }
}

extension TableChanges {
    /// For a target that matches the upstream table.
    ///
    /// - Parameter earlier: the definition at the start of the stream; nil if all changes must have the current one.
    init(_ table: PublishedTable, in target: TargetTable, since earlier: TableShape? = nil) {
        let shape = TableShape(table)
        self.init(
            target.reading(shape),
            layout: earlier.map { StreamLayout(from: $0, to: shape, in: target) }
                ?? StreamLayout(shape, in: target))
        if table.isPartitioned {
            partitions = Set(table.storage.map(\.oid) + (earlier?.partitions ?? []).map(\.oid))
        }
        for column in table.columns
        where earlier != nil && !column.labels.isEmpty && column.dimensions == 0 {
            guard let position = target.position(of: column.name) else { continue }
            labels.append(
                (
                    position,
                    Set(column.labels.map { Cell.text(ArraySlice($0.utf8)) } + [.null, .unchanged])
                ))
        }
    }
}
