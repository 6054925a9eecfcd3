/// The rows of a `VALUES` that has only literals. A long list is read again for each use, because its values would take many
/// times the memory of its text.
package struct SQLLiteralRows: Sendable, Equatable {
    private static let storedTokenCountMax: Int = 10_000

    private let source: SQLText
    /// Empty for a long list.
    private var stored: [[SQLLiteral]] = []
    package private(set) var count: Int = 0
    /// The number of values in each row.
    package private(set) var width: Int = 0
    /// The size of all strings.
    package private(set) var textByteCount: Int = 0
    /// How often each parameter occurs, by its position.
    package private(set) var parameterUses: [Int: Int] = [:]

    package var isLong: Bool { source.range.count > Self.storedTokenCountMax }

    /// Nil for any other text, and for rows of different widths.
    init?(_ source: SQLText) {
        self.source = source
        var reader = SQLLiteralReader(source.whole, source.range)
        guard reader.take("VALUES") else { return nil }
        repeat {
            guard let row = reader.takeRow(), count == 0 || row.count == width else { return nil }
            count += 1
            width = row.count
            for case .text(let text) in row { textByteCount += text.utf8.count }
            for case .parameter(let position) in row { parameterUses[position, default: 0] += 1 }
            if !isLong { stored.append(row) }
        } while reader.take(",")
        guard reader.isAtEnd else { return nil }
    }

    /// Passes the rows to `accepts` until it returns false, and returns whether it has accepted all.
    package func allSatisfy(_ accepts: ([SQLLiteral]) -> Bool) -> Bool {
        guard isLong else { return stored.allSatisfy(accepts) }
        var reader = SQLLiteralReader(source.whole, source.range.dropFirst())
        repeat {
            guard let row = reader.takeRow(), accepts(row) else { return false }
        } while reader.take(",")
        return true
    }
}
