/// What stands at the beginning of a CSV text: which character separates values, and the header.
struct CSVStart {
    private static let separators = [",", ";", "\t", "|"].map { UInt8(ascii: $0) }
    /// So many rows are looked at to find the separator.
    private static let rowCountMax = 100

    private(set) var scanner: CSVScanner
    /// The names of the columns.
    private(set) var names: [String] = []
    /// How many columns at the end have no name of their own.
    private(set) var unnamedCount = 0
    /// How many bytes come before the first row with values.
    private(set) var byteCount = 0

    /// Nil if the window ends before the header does.
    init?(
        _ window: UnsafeRawBufferPointer, _ format: ArrowCSVFormat, _ input: TextInput
    ) throws(ArrowError) {
        let quote = try ArrowCSVFormat.byte(format.quote, "quote")
        for _ in 0..<format.skippedLineCount {
            let rest = window[byteCount...]
            byteCount = rest.firstIndex(of: 0x0A).map { $0 + 1 } ?? window.count
        }
        let isEnd = input.isEnd(window)
        var separator: UInt8?
        if let given = format.separator {
            separator = try ArrowCSVFormat.byte(given, "separator")
        } else if let declared = Self.declaredSeparator(window, byteCount) {
            (separator, byteCount) = declared
        }
        let rest = UnsafeRawBufferPointer(rebasing: window[byteCount...])
        scanner = CSVScanner(
            separator: separator ?? Self.separator(of: rest, quote, isEnd: isEnd), quote: quote)
        let block: CSVBlock
        do throws(CSVScanner.Flaw) {
            block = try scanner.scan(rest, isEnd: isEnd, rowCountMax: 1)
        } catch {
            throw ArrowError(
                .malformed,
                "line \(input.line(byteCount + error.position, window)): \(error.message)")
        }
        guard isEnd || !block.rowEnds.isEmpty else { return nil }
        scanner.hasSingleColumn = block.values.count == 1
        guard format.hasHeader else {
            names = block.values.indices.map { "column\($0 + 1)" }
            return
        }
        for (position, value) in block.values.enumerated() {
            let bytes = value.bytes(in: rest)
            guard UTF8Check.isValid(bytes) else {
                throw ArrowError(
                    .malformed, "the header is not in UTF-8: save the file as UTF-8")
            }
            let text = scanner.text(of: value, in: rest)
            let name = value.isQuoted ? text : text.withoutBlanks
            names.append(unused(name.isEmpty ? "column\(position + 1)" : name))
            unnamedCount = name.isEmpty ? unnamedCount + 1 : 0
        }
        guard unnamedCount <= 1 || unnamedCount * 2 <= names.count else {
            throw ArrowError(
                .malformed,
                "line \(input.line(byteCount, window)) names only \(names.count - unnamedCount) of "
                    + "\(names.count) columns; if other lines precede the header, skip them with "
                    + "skippedLineCount")
        }
        // Without a row nothing can be said of types.
        let rows = UnsafeRawBufferPointer(rebasing: window[byteCount...])
        let first = try? scanner.scan(rows, isEnd: isEnd, rowCountMax: 1)
        if !isEnd, first?.rowEnds.isEmpty == true { return nil }
        byteCount += block.byteCount
    }

    /// A name that no column has yet: the second `a` is `a_1`.
    private func unused(_ name: String) -> String {
        var (candidate, number) = (name, 0)
        while names.contains(where: { $0.exact == candidate.exact }) {
            number += 1
            candidate = "\(name)_\(number)"
        }
        return candidate
    }

    /// The separator that a first line `sep=;` says, as spreadsheets write and read it, and where the next line begins.
    private static func declaredSeparator(
        _ window: UnsafeRawBufferPointer, _ start: Int
    ) -> (UInt8, Int)? {
        let line = window[start...].prefix { $0 != 0x0A }
        let bytes = line.filter { $0 != 0x0D }
        guard bytes.count == 5, bytes.starts(with: "sep=".utf8) else { return nil }
        return (bytes[4], min(line.endIndex + 1, window.count))
    }

    /// The separator with which most of the first rows have equally many values, more than one.
    private static func separator(
        of bytes: UnsafeRawBufferPointer, _ quote: UInt8, isEnd: Bool
    ) -> UInt8 {
        var best = (separator: separators[0], rowCount: 0)
        for separator in separators {
            let scanner = CSVScanner(separator: separator, quote: quote)
            guard let block = try? scanner.scan(bytes, isEnd: isEnd, rowCountMax: rowCountMax)
            else { continue }
            var rowCounts: [Int: Int] = [:]
            for row in block.rowEnds.indices { rowCounts[block.row(row).count, default: 0] += 1 }
            let rowCount = rowCounts.filter { $0.key > 1 }.values.max() ?? 0
            if rowCount > best.rowCount { best = (separator, rowCount) }
        }
        return best.separator
    }
}

extension String {
    fileprivate var withoutBlanks: String {
        let start = drop { $0.isWhitespace }
        guard let last = start.lastIndex(where: { !$0.isWhitespace }) else { return "" }
        return String(start[...last])
    }
}
