/// Finds the cells of a CSV file that a spreadsheet would run as formulas.
package struct FormulaGuard {
    /// Whether an apostrophe is put before them.
    private let isActive: Bool
    private var count: Int = 0
    private var first: String?

    package init(isActive: Bool) { self.isActive = isActive }

    /// Notes a cell if it is a formula, and returns whether it needs an apostrophe.
    package mutating func guards(
        _ text: UnsafeRawBufferPointer, at place: @autoclosure () -> String
    ) -> Bool {
        guard Self.isFormula(text) else { return false }
        count += 1
        if first == nil { first = place() }
        return isActive
    }

    /// What the user should know about the file.
    package var notes: [String] {
        guard let first else { return [] }
        let cells = "\(count.counting("cell")) (first: \(first))"
        return [
            isActive
                ? "inserted an apostrophe before \(cells), so that a spreadsheet doesn't run a formula"
                : "warning: a spreadsheet would run \(cells) as a formula; --guard-formulas prevents that"
        ]
    }

    /// Source: OWASP, "CSV Injection". A signed number is harmless.
    static func isFormula(_ text: Bytes) -> Bool {
        switch text.first {
        case 0x3D, 0x40, 0x09, 0x0D: true
        case 0x2B, 0x2D: text.count > 1 && WrittenNumber(text, mark: .point) == nil
        default: false
        }
    }
}
