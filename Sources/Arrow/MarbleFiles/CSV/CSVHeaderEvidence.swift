internal import MarbleArrow

/// Compares the fields of a row with the columns below them, to decide whether the row is a header.
struct CSVHeaderEvidence {
    enum Verdict {
        case header, data
        /// Nothing distinguishes the row from a header, as in most files that have only text.
        case presumedHeader
        /// There are signs of both.
        case ambiguous
    }

    /// A number, date or boolean above others of its kind.
    private struct Match {
        var integer: Int?
        /// Whether it is a year above other numbers.
        var isYear: Bool
        /// Whether it is an integer, and no integer below it is of a similar size.
        var isOutlier: Bool
    }

    private static let years: ClosedRange<Int> = 1750...2100

    private let row: CSVSample.Row
    private let below: [CSVSample.Row]
    /// Fields above numbers, dates or booleans that are not of that kind.
    private var labels: Set<String> = []
    private var matches: [Match] = []
    /// The columns in which the field's text or pattern occurs again, and how often.
    private var recurrences: [Int: Int] = [:]
    /// The columns of numbers, dates or booleans in which the row lacks a value.
    private var gaps: [Int] = []

    init(_ row: CSVSample.Row, above rows: ArraySlice<CSVSample.Row>) {
        self.row = row
        below = rows.filter { $0.width == row.width && !Self.repeats($0, row) }
        for (column, field) in row.fields.enumerated() { add(field, in: column) }
    }

    /// Concatenated files repeat their header, with its byte-order mark.
    private static func repeats(_ other: CSVSample.Row, _ row: CSVSample.Row) -> Bool {
        row.width > 1
            && zip(other.fields, row.fields).allSatisfy {
                $0.text == $1.text || $0.text.unicodeScalars.first == "\u{FEFF}"
            }
    }

    private mutating func add(_ field: CSVSample.Field, in column: Int) {
        let values: [CSVSample.Field] = below.values(in: column)
        let kind: CSVSample.Kind = values.prevailingKind ?? field.kind
        guard field.kind != .empty else {
            // The index of a data frame has no name, and neither has a column below a merged cell.
            if column > 0, kind != .text, kind != .empty, below.first?.fields[column].kind == kind {
                gaps.append(column)
            }
            return
        }
        if kind != .text, field.kind == kind { return matches.append(match(field, values)) }
        var count: Int = below.count { $0.fields[column].text == field.text }
        if kind == .text {
            // Codes of which only some are numbers.
            if field.kind != .text, !Self.years.contains(Self.integer(field) ?? 0),
                values.contains(where: { $0.kind == field.kind })
            {
                count = max(count, 1)
            }
            if let pattern = Self.pattern(field),
                values.count(where: { Self.pattern($0) != pattern }) * 5 < values.count
            {
                // A pattern is weaker evidence than the same text.
                count = max(count, (values.count + 1) / 2)
            }
        } else if field.isMissing {
            gaps.append(column)
        } else if count < 2 {
            labels.insert(field.text)
        }
        if count > 0 { recurrences[column] = count }
    }

    private func match(_ field: CSVSample.Field, _ values: [CSVSample.Field]) -> Match {
        guard let integer = Self.integer(field) else {
            return Match(isYear: false, isOutlier: false)
        }
        let others: [Int] = values.compactMap(Self.integer)
        let distanceMax: Int = max(abs(integer) / 2, 100)
        return Match(
            integer: integer,
            isYear: Self.years.contains(integer)
                && (values.isEmpty
                    ? !below.isEmpty : others.count(where: Self.years.contains) < values.count),
            isOutlier: !values.isEmpty && others.allSatisfy { abs($0 - integer) > distanceMax })
    }

    /// Only of 32 bits, so that differences can't overflow.
    private static func integer(_ field: CSVSample.Field) -> Int? {
        Int32(field.text.trimmed).map { Int($0) }
    }

    /// What addresses, hashes, or codes and amounts such as `A-17` and `$5.20` have in common; nil for other fields.
    private static func pattern(_ field: CSVSample.Field) -> Set<UInt8>? {
        guard field.kind == .text, field.text.utf8.count <= 4096 else { return nil }
        let bytes: [UInt8] = Array(field.text.utf8)
        if bytes.dropFirst().contains(0x40) { return Set("@".utf8) }
        if field.text.hasPrefix("http://") || field.text.hasPrefix("https://") {
            return Set("://".utf8)
        }
        guard bytes.contains(where: \.isDigit) else { return nil }
        let rest: Set<UInt8> = Set(bytes.filter { !$0.isDigit }).subtracting("+-.,".utf8)
        return bytes.count >= 16 && rest.isSubset(of: "abcdefABCDEF".utf8) ? [] : rest
    }

    // MARK: The verdict

    var verdict: Verdict {
        if let verdict = verdictOnPositions { return verdict }
        if !labels.isEmpty { return verdictOnLabels }
        return matches.isEmpty ? verdictOnText : verdictOnMatches
    }

    /// pandas names columns 0, 1, 2 and so on by default. Nil if the row is not like that.
    private var verdictOnPositions: Verdict? {
        let hasIndex: Bool = row.fields[0].kind == .empty
        let names: [String] = row.fields.dropFirst(hasIndex ? 1 : 0).map(\.text)
        guard row.width > 1, let next = below.first, names == names.indices.map({ String($0) })
        else { return nil }
        if hasIndex { return next.fields[0].text == "0" || matches.isEmpty ? .header : .ambiguous }
        let isAboveText: Bool = names.indices.contains { column in
            below.allSatisfy { $0.fields[column].kind == .text && !$0.fields[column].isMissing }
        }
        return isAboveText || !labels.isEmpty ? .header : isSeries ? .ambiguous : nil
    }

    /// A label is a column's name, or else an unknown marker such as `missing` or `<0.5`.
    private var verdictOnLabels: Verdict {
        if labels.allSatisfy(Self.replacesNumber) { return .ambiguous }
        let areNames: Bool = isSeries || areAscendingOutliers || isAxis
        let matchCount: Int = areNames ? 0 : matches.count { !$0.isYear }
        let recurringCount: Int = recurrences.values.count { $0 > 1 }
        return labels.count > 2 * matchCount + recurringCount ? .header : .ambiguous
    }

    /// A spreadsheet's error such as `#DIV/0!`, or a detection limit such as `<0.5`.
    private static func replacesNumber(_ text: String) -> Bool {
        if text.hasPrefix("#") { return text.hasSuffix("!") || text.hasSuffix("?") }
        return (text.hasPrefix("<") || text.hasPrefix(">")) && Double(text.dropFirst()) != nil
    }

    /// Whether a label above dates is followed only by ascending numbers, such as quantiles.
    private var isAxis: Bool {
        let numbers: [Double] = row.fields.dropFirst().compactMap { Double($0.text) }
        guard numbers.count > 1, numbers.count == row.width - 1 else { return false }
        return below.values(in: 0).prevailingKind == .date
            && zip(numbers, numbers.dropFirst()).allSatisfy { $0 < $1 }
    }

    private var verdictOnMatches: Verdict {
        let first: CSVSample.Field = row.fields[0]
        let hasCaption: Bool = first.kind == .text && !first.isMissing && recurrences.isEmpty
        // Below some of the years there may be no values, or values that look like years.
        if isSeries, matches.allSatisfy({ Self.years.contains($0.integer ?? 0) }),
            matches.contains(where: \.isYear)
        {
            return .header
        }
        if matches.allSatisfy(\.isYear) {
            guard matches.count == 1 else {
                let steps: [Int] = Self.steps(matches.compactMap(\.integer))
                if steps.allSatisfy({ (1...10).contains(abs($0)) }) { return .header }
                return hasCaption ? .ambiguous : .data
            }
            guard hasCaption else { return .data }
            return matches[0].isOutlier && gaps.isEmpty ? .presumedHeader : .ambiguous
        }
        let mayBeNames: Bool = isSeries && (hasCaption || first.kind == .empty)
        return mayBeNames || areAscendingOutliers && below.count > 1 ? .ambiguous : .data
    }

    private var verdictOnText: Verdict {
        guard !gaps.isEmpty || !recurrences.isEmpty else {
            return row.fields.allSatisfy(\.isMissing) ? .ambiguous : .presumedHeader
        }
        if !gaps.isEmpty, !recurrences.isEmpty || row.fields.allSatisfy(\.isMissing) {
            return .data
        }
        // A single column of words may well contain its own name.
        if row.width == 1, Self.pattern(row.fields[0]) == nil { return .ambiguous }
        // So may the first column of a data dictionary.
        if row.width > 2, recurrences == [0: 1] { return .presumedHeader }
        let frequentCount: Int = recurrences.values.count { $0 > 1 }
        return recurrences[0] != nil && frequentCount * 2 > row.filledCount ? .data : .ambiguous
    }

    /// Whether the row's numbers ascend evenly, like 10, 20, 30, while those of the next row don't.
    private var isSeries: Bool {
        func ascendEvenly(_ integers: [Int]) -> Bool {
            let steps: [Int] = Self.steps(integers)
            return steps.count > 1 && steps.allSatisfy { $0 > 0 && $0 == steps[0] }
        }
        let integers: [Int] = matches.compactMap(\.integer)
        guard let next = below.first, integers.count == matches.count else { return false }
        return ascendEvenly(integers)
            && !ascendEvenly(Array(next.fields.compactMap(Self.integer).suffix(integers.count)))
    }

    private var areAscendingOutliers: Bool {
        matches.count > 1 && matches.allSatisfy(\.isOutlier)
            && Self.steps(matches.compactMap(\.integer)).allSatisfy { $0 > 0 }
    }

    private static func steps(_ integers: [Int]) -> [Int] {
        zip(integers, integers.dropFirst()).map { $1 - $0 }
    }
}
