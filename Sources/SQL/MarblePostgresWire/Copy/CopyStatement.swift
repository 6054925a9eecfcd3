internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// A `COPY` with valid options.
struct CopyStatement: Sendable {
    let transfer: SQLCopy.Transfer
    let options: CopyOptions
    /// Nil unless it copies from a subscription.
    private(set) var subscribe: SubscribeStatement?

    init(_ copy: SQLCopy) throws {
        transfer = copy.transfer
        let isInput = if case .intoTable = transfer { true } else { false }
        options = try CopyOptions(copy.options, isInput: isInput)
        if case .fromSubscription(let statement) = transfer {
            subscribe = try SubscribeStatement(statement)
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
