internal import MarbleQuery

/// Reads the statements about sequences, and the clauses of identity columns, which have the same options.
struct SequenceReader {
    let input: DefinitionCursor

    /// What follows `CREATE SEQUENCE`.
    func create(isTemporary: Bool) throws(SQLError) -> SQLSequenceChange {
        let (ifExists, parts) = try (input.takeIfExists(), input.takeParts("a name after SEQUENCE"))
        return try SQLSequenceChange(
            name: input.path.created(parts, isTemporary: isTemporary),
            action: .create(
                options(in: input.rest.range).sequence, isReplacing: ifExists == .replace),
            isConditional: ifExists == .keep)
    }

    /// What follows `ALTER SEQUENCE` or `DROP SEQUENCE`.
    func change() throws(SQLError) -> SQLSequenceChange {
        let (isDrop, ifExists) = (input.tokens.isWord(0, "DROP"), input.skip("IF", "EXISTS"))
        let name = try input.path.existing(input.takeParts("a name after SEQUENCE"), in: .sequences)
        guard isDrop || input.skip("RESTART") else {
            throw .unsupported(
                "ALTER SEQUENCE without RESTART",
                "use CREATE OR REPLACE SEQUENCE with a START above the values in use")
        }
        let action: SQLSequenceChange.Action =
            isDrop ? .drop(isCascading: input.takeCascade()) : .restart(try restartValue())
        guard input.isAtEnd else {
            throw .unsupported(
                "\(input.rest) at the end of this statement", "specify one sequence and one action")
        }
        return SQLSequenceChange(name: name, action: action, isConditional: ifExists)
    }

    /// `GENERATED … AS IDENTITY` and its options; nil for anything else.
    func identity() throws(SQLError) -> ColumnIdentity? {
        let always = input.skip("GENERATED", "ALWAYS", "AS", "IDENTITY")
        guard always || input.skip("GENERATED", "BY", "DEFAULT", "AS", "IDENTITY") else {
            return nil
        }
        var column = ColumnIdentity(SequenceDefinition(), always: always)
        if let list = input.takeGroup() {
            (column.sequence, column.declaresBigint) = try options(in: list)
            input.position = list.upperBound + 1
        }
        return column
    }

    /// What follows the name in `ALTER COLUMN`; nil unless it changes the identity.
    func identityChange() throws(SQLError) -> SQLAlteration.IdentityChange? {
        if input.skip("DROP", "IDENTITY") { return .drop(ifExists: input.skip("IF", "EXISTS")) }
        if input.skip("RESTART") { return .restart(try restartValue()) }
        if input.skip("SET", "GENERATED", "ALWAYS") { return .setAlways(true) }
        if input.skip("SET", "GENERATED", "BY", "DEFAULT") { return .setAlways(false) }
        return input.skip("ADD") ? try identity().map { .add($0) } : nil
    }

    private func options(in range: Range<Int>) throws(SQLError) -> (
        sequence: SequenceDefinition, declaresBigint: Bool
    ) {
        var (sequence, seen) = (SequenceDefinition(), Set<String>())
        input.position = range.lowerBound
        while input.position < range.upperBound {
            let isNegated = input.isAt("NO")
            let option = input.tokens.name(input.position + (isNegated ? 1 : 0))?.uppercased() ?? ""
            guard seen.insert(option).inserted else {
                throw .syntax("the option \(option) is repeated; specify it once")
            }
            if input.skip("START", "WITH") || input.skip("START") {
                sequence.start = try integer()
            } else if input.skip("INCREMENT", "BY") || input.skip("INCREMENT") {
                sequence.increment = try integer()
            } else if input.skip("MINVALUE") {
                sequence.minimum = try integer()
            } else if input.skip("MAXVALUE") {
                sequence.maximum = try integer()
            } else if input.skip("CACHE") {
                sequence.cache = try integer()
            } else if input.skip("CYCLE") {
                sequence.cycles = true
            } else if !input.skip("AS", "BIGINT"),
                !["MINVALUE", "MAXVALUE", "CYCLE"].contains(where: { input.skip("NO", $0) })
            {
                throw .unsupported(
                    "a sequence with \(input.tokens[input.position..<range.upperBound])",
                    "the options are START, INCREMENT, MINVALUE, MAXVALUE, CYCLE and CACHE")
            }
        }
        return (sequence, seen.contains("AS"))
    }

    /// What follows `RESTART`.
    private func restartValue() throws(SQLError) -> Int64? {
        input.skip("WITH") || !input.isAtEnd ? try integer() : nil
    }

    private func integer() throws(SQLError) -> Int64 {
        let keyword = input.tokens[input.position - 1..<input.position]
        let sign = input.skip(symbol: "-") ? "-" : input.skip(symbol: "+") ? "+" : ""
        guard let digits = input.takeName(), let value = Int64(sign + digits.filter { $0 != "_" })
        else { throw .syntax("expected a 64-bit integer after \(keyword)") }
        return value
    }
}
