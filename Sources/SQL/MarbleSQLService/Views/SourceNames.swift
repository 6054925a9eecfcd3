internal import MarbleArrow
internal import MarbleDB
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Translates between the current names of a view's sources and the original ones, which its stored program has.
struct SourceNames {
    /// Only for the sources with a name that differs.
    private var tables: [String: (name: String, columns: [String: String])] = [:]

    init(toCurrent sources: [ViewSource]) {
        for source in sources {
            if let original = source.original {
                add((original.table, original.columns), (source.table, source.columns))
            }
        }
    }

    init(toOriginal sources: [ViewSource]) {
        for source in sources {
            if let original = source.original {
                add((source.table, source.columns), (original.table, original.columns))
            }
        }
    }

    private mutating func add(
        _ from: (table: String, columns: [String]), _ to: (table: String, columns: [String])
    ) {
        guard from != to else { return }
        tables[from.table] = (
            to.table, Dictionary(zip(from.columns, to.columns)) { first, _ in first }
        )
    }

    var isEmpty: Bool { tables.isEmpty }

    func table(_ name: String) -> String { tables[name]?.name ?? name }

    func column(of table: String, _ name: String) -> String { tables[table]?.columns[name] ?? name }

    /// The texts of the queries stay as they are.
    func applied(to program: ViewProgram) -> ViewProgram {
        guard !isEmpty else { return program }
        var renamed = program
        renamed.plan?.rename(tables: table, columns: column)
        renamed.sourceKeys = program.sourceKeys.map { keys in
            Dictionary(keys.map { name, key in (table(name), key.map { column(of: name, $0) }) }) {
                first, _ in first
            }
        }
        return renamed
    }
}

extension ViewSource {
    init(allOf table: String, _ schema: ArrowSchema) {
        let columns = schema.fields.map(\.name)
        self.init(
            table: table, columns: columns,
            original: Original(table: table, columns: columns, among: schema.fields))
    }

    /// The source with some of its columns, by their original names.
    func using(_ names: [String]) -> ViewSource {
        let known = original?.columns ?? columns
        let positions = names.compactMap(known.firstIndex)
        var source = ViewSource(
            table: table, columns: positions.map { columns[$0] }, original: original)
        source.original?.columns = positions.map { known[$0] }
        return source
    }
}
