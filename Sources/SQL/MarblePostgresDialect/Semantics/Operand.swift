/// An expression that has been read, with its type.
struct Operand {
    enum Form {
        case computed
        case null
        case parameter
        /// It has the digits, with a sign and without an exponent.
        case number(String)
        /// The content is nil if it has escape sequences.
        case string(String?)
        case column(Scope.Relation?, name: String)
        /// It has the fields of `ROW(…)`, or the columns of a relation.
        case row([Operand])
        case array([Operand])
    }

    var type: ValueType
    /// It has the tokens of the expression, and is empty for one that the translation has created.
    var range: Range<Int>
    /// This is the new text, until it is committed to the draft. A new text never needs parentheses.
    var rewritten: String?
    var form: Form = .computed
    /// This is the name that PostgreSQL gives the expression as a column.
    var label: String?
    /// The label of a cast or `CASE` yields to that of an enclosing cast.
    var hasWeakLabel: Bool = false
    var isAtom: Bool = true
    var isVolatile: Bool = false
    /// Whether it is the call of a function such as `unnest`.
    var returnsSet: Bool = false
    /// Whether it is `jsonb` that a rule has computed, instead of a text as it was written.
    var isNormalized: Bool = false
    /// For the row of an outer join, this is the condition that it exists.
    var presence: String?
    /// These simpler texts of some parts are equivalent in a filter, where null counts as false.
    var filterForms: [(range: Range<Int>, text: String)] = []

    init(_ type: ValueType, _ range: Range<Int>, form: Form = .computed) {
        (self.type, self.range, self.form) = (type, range, form)
    }

    init(_ type: ValueType, text: String, form: Form = .computed) {
        (self.type, range, rewritten, self.form) = (type, 0..<0, text, form)
    }

    init(string: String) { self.init(.unknown, text: string.quotedText, form: .string(string)) }

    /// Returns an operand for the same place, with another text.
    func replaced(by text: String, as type: ValueType) -> Operand {
        var result: Operand = self
        (result.type, result.rewritten, result.form) = (type, text, .computed)
        (result.isAtom, result.filterForms) = (true, [])
        return result
    }

    var isLiteral: Bool {
        switch form {
        case .null, .number, .string: true
        default: false
        }
    }

    /// Whether repeating the text costs nothing, and is valid within a lambda.
    var isSimple: Bool {
        switch form {
        case .null, .number, .string, .parameter, .column: true
        default: false
        }
    }

    var string: String? { if case .string(let text) = form { text } else { nil } }
    var digits: String? { if case .number(let text) = form { text } else { nil } }
    var fields: [Operand]? { if case .row(let fields) = form { fields } else { nil } }
}
