import MarbleArrow
import MarbleStore

/// The indexes and `UNIQUE` constraints of a table that its primary key doesn't make redundant, by the positions of their columns.
struct TableIndexes: Sendable {
    struct Unique: Sendable {
        var declared: TableIndex
        var columns: [Int]
    }

    /// An index file's name lists them.
    private static let columnCountMax: Int = 32

    /// The constraints that writes are checked against.
    private(set) var unique: [Unique] = []
    /// The columns of all indexes, those of the constraints first.
    private(set) var columns: [[Int]] = []

    init(_ definition: TableDefinition) {
        let schema: ArrowSchema = definition.schema
        let key: [Int] = definition.keyPositions
        // Unlike a constraint, a key distinguishes the two zeros.
        let isKeyExact: Bool =
            !key.isEmpty && !key.contains { schema.fields[$0].type.isFloatingPoint }
        for (number, index) in (definition.options.unique + definition.options.indexes).enumerated()
        {
            let positions: [Int] = index.columns.compactMap(schema.index(of:))
            guard !isKeyExact || !key.allSatisfy(positions.contains), !columns.contains(positions)
            else { continue }
            columns.append(positions)
            if number < definition.options.unique.count {
                unique.append(Unique(declared: index, columns: positions))
            }
        }
    }

    /// The constraints that an earlier definition of the table with the same columns didn't enforce.
    func unique(beyond earlier: TableIndexes) -> [Unique] {
        unique.filter { own in
            !earlier.unique.contains { $0.columns.allSatisfy(own.columns.contains) }
        }
    }

    /// Throws for an index with too many columns, and for a constraint whose duplicates could be in different shards.
    static func check(_ definition: TableDefinition) throws(DatabaseError) {
        let options: TableOptions = definition.options
        for index in options.unique + options.indexes where index.columns.count > columnCountMax {
            throw TableConstraints.refusal(
                definition.name,
                "\(TableConstraints.shown(index.name)) has \(index.columns.count) columns, and the limit for an index or a UNIQUE constraint is \(columnCountMax)"
            )
        }
        guard let partitioning = definition.partitioning else { return }
        let hashed: [ArrowField] = partitioning.hashed(definition.keyPositions).map {
            definition.schema.fields[$0]
        }
        for constraint in options.unique {
            let flaw: String
            if hashed.isEmpty {
                flaw = "this table has no partition key; partition it by columns of a primary key"
            } else if let field = hashed.first(where: { !constraint.columns.contains($0.name) }) {
                flaw = "it lacks \"\(field.name)\"; add that column to the constraint"
            } else if let field = hashed.first(where: \.type.isFloatingPoint) {
                flaw =
                    "equal floating-point values of \"\(field.name)\" can be in different shards; partition by another column"
            } else {
                continue
            }
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(definition.name)\": on a partitioned table, the UNIQUE constraint \"\(constraint.name)\" must include the partition key, but \(flaw), or use a table that isn't partitioned"
            )
        }
    }
}
