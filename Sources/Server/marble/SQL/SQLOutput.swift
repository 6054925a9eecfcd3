import Foundation
import MarbleArrow
import MarbleFiles
import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Prints the rows of one result.
struct SQLOutput {
    private let schema: ArrowSchema
    private let format: SQLCommand.Format
    private var table: ArrowTableFormatter?
    private var stream: ArrowStreamWriter
    private var rowCount = 0
    private var formulas: FormulaGuard

    /// A longer value is shortened, however wide the terminal is.
    private static let valueWidthMax = 200
    private static let valueWidthMin = 8

    init(schema: ArrowSchema, format: SQLCommand.Format, guardsFormulas: Bool) {
        formulas = FormulaGuard(isActive: guardsFormulas)
        self.schema = schema
        self.format = format
        stream = ArrowStreamWriter(schema: schema)
    }

    mutating func write(_ batch: ArrowRecordBatch) throws {
        guard batch.rowCount > 0 else { return }
        rowCount += batch.rowCount
        try print(batch)
    }

    mutating func finish() throws {
        switch format {
        case .table, .csv: if rowCount == 0 { try print(.empty(schema)) }
        case .arrow:
            stream.finish()
            try StandardOutput.write(Data(stream.takeBytes()))
        case .json: break
        }
        for note in formulas.notes { StandardOutput.error(note) }
    }

    private mutating func print(_ batch: ArrowRecordBatch) throws {
        switch format {
        case .table:
            var table = table ?? Self.table(for: batch, schema)
            try StandardOutput.write(Data(table.lines(of: batch).utf8))
            self.table = table
        case .json:
            let formatter = ArrowJSONFormatter(schema: schema, spellsNonFiniteNumbers: true)
            try StandardOutput.write(Data(formatter.lines(of: batch).utf8))
        case .csv: try StandardOutput.write(Data(csv(batch).utf8))
        case .arrow:
            try stream.write(batch)
            try StandardOutput.write(Data(stream.takeBytes()))
        }
    }

    /// In a terminal, values are shortened as far as it takes to have rows on a line.
    private static func table(
        for batch: ArrowRecordBatch, _ schema: ArrowSchema
    ) -> ArrowTableFormatter {
        var size = winsize()
        guard isatty(STDOUT_FILENO) == 1, ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0,
            size.ws_col > 0
        else { return ArrowTableFormatter(schema: schema) }
        let sample = batch.slice(offset: 0, length: min(batch.rowCount, 1000))
        func isFitting(_ width: Int) -> Bool {
            var table = ArrowTableFormatter(schema: schema, valueWidthMax: width)
            let lines = table.lines(of: sample).split(separator: "\n")
            return lines.allSatisfy { $0.count <= Int(size.ws_col) }
        }
        var (low, high) = (valueWidthMin, valueWidthMax)
        while low < high {
            let middle = (low + high + 1) / 2
            if isFitting(middle) { low = middle } else { high = middle - 1 }
        }
        return ArrowTableFormatter(schema: schema, valueWidthMax: low)
    }

    /// RFC 4180's lines, the names ahead of the first rows; null is nothing, and an empty text has quotes.
    private mutating func csv(_ batch: ArrowRecordBatch) -> String {
        func cell(_ plain: String, isText: Bool = true, at place: @autoclosure () -> String)
            -> String
        {
            let isGuarded =
                isText && Array(plain.utf8).withUnsafeBytes { formulas.guards($0, at: place()) }
            let text = isGuarded ? "'" + plain : plain
            let isPlain =
                !text.isEmpty
                && !text.unicodeScalars.contains { "\",\r\n".unicodeScalars.contains($0) }
            // CSV quotes a field as SQL quotes a name.
            return isPlain ? text : text.sqlName
        }
        var text = ""
        if rowCount == batch.rowCount {
            text +=
                schema.fields.map { field in
                    cell(field.name, at: "the name of column \(field.name.sqlName)")
                }.joined(separator: ",") + "\n"
        }
        for row in 0..<batch.rowCount {
            let number = rowCount - batch.rowCount + row + 1
            let cells = zip(batch.columns, schema.fields).map { column, field in
                column.isNull(row)
                    ? ""
                    : cell(
                        ArrowValueText.text(column.value(at: row), column.type),
                        isText: column.type.valueType.isVariableLength,
                        at: "row \(number), column \(field.name.sqlName)")
            }
            text += cells.joined(separator: ",") + "\n"
        }
        return text
    }
}
