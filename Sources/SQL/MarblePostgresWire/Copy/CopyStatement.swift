internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// A `COPY` with valid options.
struct CopyStatement: Sendable {
    enum Transfer: Sendable {
        case intoTable([String], columns: [String])
        case fromTable([String], columns: [String])
        case fromQuery(String)
        case fromSubscription(SubscribeStatement)
    }

    let transfer: Transfer
    let options: CopyOptions

    init(_ copy: SQLCopy) throws {
        let isInput = if case .intoTable = copy.transfer { true } else { false }
        options = try CopyOptions(copy.options, isInput: isInput)
        transfer =
            switch copy.transfer {
            case .intoTable(let table, let columns): .intoTable(table, columns: columns)
            case .fromTable(let table, let columns): .fromTable(table, columns: columns)
            case .fromQuery(let sql): .fromQuery(sql)
            case .fromSubscription(let statement):
                .fromSubscription(try SubscribeStatement(statement))
            }
    }
}

extension ArrowSchema {
    /// The column that a name of SQL stands for.
    func position(ofWritten name: String) -> Int? {
        index(of: name) ?? fields.firstIndex { $0.name.sqlKey == name.sqlKey }
    }

    /// The columns of a list, which must name each only once.
    func positions(ofWritten names: [String], in subject: String) throws -> [Int] {
        var found: Set<Int> = []
        return try names.map { name in
            guard let position = position(ofWritten: name) else {
                throw WireError(.undefinedColumn, "\(subject) has no column \"\(name)\"")
            }
            guard found.insert(position).inserted else {
                throw WireError(.duplicateColumn, "column \"\(name)\" is specified twice")
            }
            return position
        }
    }
}
