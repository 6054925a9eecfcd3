/// An option of `COPY` or `SUBSCRIBE`.
package struct SQLStreamOption: Sendable, Equatable {
    package enum Value: Sendable, Equatable {
        case omitted
        /// A string, a number, a quoted name, or a word in lowercase.
        case text(String)
        case names([String])
        case star
    }

    /// In lowercase.
    package let name: String
    package let value: Value

    package func text() throws(SQLError) -> String {
        guard case .text(let text) = value else {
            throw .syntax("the option \(name) requires a value")
        }
        return text
    }

    package func isOn() throws(SQLError) -> Bool {
        if value == .omitted { return true }
        guard case .text(let text) = value, let isOn = ViewWaitSetting.value(of: text) else {
            throw .syntax("the option \(name) requires true or false")
        }
        return isOn
    }

    package func names() throws(SQLError) -> [String] {
        guard case .names(let names) = value else {
            throw .syntax("the option \(name) requires a list of columns in parentheses")
        }
        return names
    }
}

/// Reads the options at the end of `COPY` or `SUBSCRIBE`.
struct StreamOptionReader {
    let cursor: DefinitionCursor
    private var options: [SQLStreamOption] = []

    init(_ cursor: DefinitionCursor) { self.cursor = cursor }

    private var unexpected: SQLError {
        .syntax(cursor.isAtEnd ? "the statement is incomplete" : "syntax error at \(cursor.rest)")
    }

    mutating func add(_ name: String, _ value: SQLStreamOption.Value) throws(SQLError) {
        guard !options.contains(where: { $0.name == name }) else {
            throw .syntax("the option \(name) is specified twice")
        }
        guard options.count < 64 else { throw .syntax("the statement has too many options") }
        options.append(SQLStreamOption(name: name, value: value))
    }

    /// Reads `(name [=] [value], …)`, and returns whether it was there.
    @discardableResult
    mutating func readList() throws(SQLError) -> Bool {
        guard cursor.skip(symbol: "(") else { return false }
        repeat {
            guard let name = cursor.takeName() else { throw unexpected }
            let hasValue =
                cursor.skip(symbol: "=")
                || !",)".contains { cursor.tokens.isSymbol(cursor.position, $0) }
            try add(name.lowercased(), hasValue ? takeValue() : .omitted)
        } while cursor.skip(symbol: ",")
        guard cursor.skip(symbol: ")") else { throw unexpected }
        return true
    }

    /// Throws unless the statement ends here.
    func finish() throws(SQLError) -> [SQLStreamOption] {
        guard cursor.isAtEnd else { throw unexpected }
        return options
    }

    func takeValue() throws(SQLError) -> SQLStreamOption.Value {
        guard !cursor.isAtEnd else { throw unexpected }
        guard cursor.tokens.parameter(cursor.position) == nil else {
            throw .unsupported("a parameter in an option", "write the value into the statement")
        }
        if cursor.skip(symbol: "*") { return .star }
        guard cursor.skip(symbol: "(") else { return .text(try takeText()) }
        let columns = try takeColumns()
        guard cursor.skip(symbol: ")") else { throw unexpected }
        return columns
    }

    /// A star, or names with commas between them.
    func takeColumns() throws(SQLError) -> SQLStreamOption.Value {
        if cursor.skip(symbol: "*") { return .star }
        var names: [String] = []
        repeat { names.append(try takeText()) } while cursor.skip(symbol: ",")
        return .names(names)
    }

    private func takeText() throws(SQLError) -> String {
        guard !cursor.isAtEnd else { throw unexpected }
        let (tokens, start) = (cursor.tokens, cursor.position)
        let word = tokens.word(start).map { String(decoding: $0.sqlKey, as: UTF8.self) }
        guard let text = word ?? tokens.name(start) ?? tokens.anyString(start..<start + 1) else {
            throw unexpected
        }
        cursor.position += 1
        return text
    }
}
