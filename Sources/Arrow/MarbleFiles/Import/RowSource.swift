internal import MarbleArrow

/// The rows of one file.
protocol RowSource {
    /// The format and what was detected about it.
    var summary: String { get }
    /// Guesses and omissions that the user should know of.
    var notes: [String] { get }
    var columns: [SourceColumn] { get }
    /// Nil if the rows haven't been read yet.
    var rowCount: Int? { get }
    /// False if every row is certainly short enough for a table.
    var hasLongRows: Bool { get }

    /// Names the file and the line of an offset in its text.
    func place(of offset: Int) -> String

    /// Converts all rows, and delivers them in order and in batches: an array for each of `columns`.
    ///
    /// - Throws: `FileError` that names the first value that a column can't hold exactly.
    func read(as plans: [ColumnPlan], deliver: ([ArrowArray]) async throws -> Void) async throws
}

/// A column of a file.
struct SourceColumn {
    enum Content {
        /// Values whose type has to be inferred.
        case text(ValueProfile)
        /// Values of a format that has types.
        case typed(ArrowField)
    }

    var name: String
    var content: Content
    /// The type that the user specified.
    var cast: ArrowType?
    /// False if there certainly is no null.
    var hasNulls: Bool

    var isText: Bool { if case .text = content { true } else { false } }
}

/// How a file's values become those of a table's column.
struct ColumnPlan: Sendable {
    let field: ArrowField
    let reader: ValueReader
    let isKey: Bool
    let roundsFloats: Bool
    /// Whether CSV fields such as `NA` are null.
    var hasNullMarkers: Bool = false

    var isRequired: Bool { isKey || !field.nullable }

    var nullFlaw: ValueFlaw {
        let reason = isKey ? "is part of the primary key" : "is NOT NULL"
        return ValueFlaw(message: "has no value, but \(reason); supply one, or remove the row")
    }

    func appendNull(to builder: ArrowColumnBuilder) throws(ValueFlaw) {
        guard !isRequired else { throw nullFlaw }
        builder.appendNull()
    }

    func message(_ flaw: ValueFlaw, isCSV: Bool = false) -> String {
        let remedy =
            switch isCSV ? flaw.csvRemedy : nil {
            case .null where isRequired: ". The column can't be null"
            case .null(let text):
                ". If it means null, specify \(Wording.csv("nullstr=['\(text)', '']"))"
            case .integer:
                ". To drop the zeros, specify \(Wording.csv("types={\(field.name.optionLiteral): 'BIGINT'}"))"
            case nil: ""
            }
        return "column \(field.name.quoted) \(flaw.message)\(remedy)"
    }
}
