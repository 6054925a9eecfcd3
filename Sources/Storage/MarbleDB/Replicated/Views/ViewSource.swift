package import MarbleArrow
import MarbleQuery

/// A table that a materialized view reads.
package struct ViewSource: Codable, Sendable, Equatable {
    private enum CodingKeys: String, CodingKey {
        case table = "table"
        case columns = "columns"
        case original = "original"
        case renames = "renames"
    }

    /// The table as the view's query and plan know it. Renames leave it as it is.
    package struct Original: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case table = "table"
            case columns = "columns"
            case names = "names"
            case types = "types"
        }

        package var table: String
        /// One for each of the source's `columns`.
        package var columns: [String]
        /// All columns. A query can name some on which its result doesn't depend.
        package var names: [String]
        /// Their SQL types; empty where SQL has no name for one.
        package var types: [String]

        package init(table: String, columns: [String], among fields: [ArrowField]) {
            (self.table, self.columns) = (table, columns)
            (names, types) = (fields.map(\.name), fields.map { $0.sqlTypeName ?? "" })
        }
    }

    /// The names that the used columns had before an entry.
    struct Rename: Codable, Sendable, Equatable {
        private enum CodingKeys: String, CodingKey {
            case index = "index"
            case columns = "columns"
        }

        var index: UInt64
        var columns: [String]
    }

    package var table: String
    /// The columns that the view uses. They can be renamed and widened, but not dropped.
    package var columns: [String]
    /// Nil if the view was created in a cluster with release 0.4.0, and has followed no change of the table.
    package var original: Original?
    /// The oldest first, as far as the table's journal may reach back.
    var renames: [Rename]?

    package init(table: String, columns: [String], original: Original? = nil) {
        (self.table, self.columns, self.original) = (table, columns, original)
    }

    /// Whether a used column has got another name since an entry.
    package func isRenamed(after index: UInt64) -> Bool { renames?.last?.index ?? 0 > index }

    /// The source of a view that uses only one of these columns; nil if it isn't among them.
    package func narrowed(to column: String) -> ViewSource? {
        guard let position = columns.firstIndex(of: column) else { return nil }
        var result = ViewSource(table: table, columns: [column])
        result.renames = renames?.map {
            Rename(index: $0.index, columns: Array($0.columns.dropFirst(position).prefix(1)))
        }
        return result
    }

    /// The names of the used columns just after an entry.
    func columns(after index: UInt64) -> [String] {
        renames?.first { $0.index > index }?.columns ?? columns
    }

    /// `original`, or else what stands for it while the table has a schema.
    package func original(in schema: ArrowSchema, isIncremental: Bool) -> Original {
        // In release 0.4.0, a full refresh uses exactly the columns that existed at its creation.
        let fields =
            isIncremental
            ? schema.fields : columns.compactMap(schema.index(of:)).map { schema.fields[$0] }
        return original ?? Original(table: table, columns: columns, among: fields)
    }

    /// Whether the used columns exist in two schemas, with the same types.
    package func hasSameTypes(in old: ArrowSchema, and new: ArrowSchema) -> Bool {
        columns.allSatisfy { name in
            guard let before = old.index(of: name), let after = new.index(of: name) else {
                return false
            }
            return TypeWidening.isSame(old.fields[before], new.fields[after])
        }
    }
}

extension MaterializedView {
    /// Its sources, with the former names that its predecessor knows for their columns.
    package func sources(withRenamesOf other: MaterializedView) -> [ViewSource] {
        sources.map { source in
            guard let known = other.sources.first(where: { $0.table == source.table }),
                let renames = known.renames
            else { return source }
            var result = source
            result.renames = renames.map { rename in
                let names = Dictionary(zip(known.columns, rename.columns)) { first, _ in first }
                return ViewSource.Rename(
                    index: rename.index, columns: source.columns.map { names[$0] ?? $0 })
            }
            return result
        }
    }
}
