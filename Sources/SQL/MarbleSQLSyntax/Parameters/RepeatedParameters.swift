/// Shortens the `IN` lists and `VALUES` of a statement whose items differ only in their parameters.
///
/// Such items have the same types, so a list of thousands needs no more inference than a list of two.
package struct RepeatedParameters {
    /// The sites of the shortened statement, with their original identifiers.
    package private(set) var sites: ParameterSites
    /// For each parameter that was removed, the one that stands for it.
    private var representatives: [String: String] = [:]

    /// An item without the identifiers of its parameters.
    private struct Item {
        var shape: [String] = []
        var identifiers: [String] = []
    }

    package init(_ original: ParameterSites) {
        sites = original
        let (text, all): (SQLTokens, [ParameterSite]) = (original.text, original.all)
        let starts = [Int: ParameterSite](
            uniqueKeysWithValues: all.map { ($0.tokens.lowerBound, $0) })
        let useCounts = [String: Int](all.map { ($0.identifier, 1) }, uniquingKeysWith: +)
        var removed: [Range<Int>] = []
        var position: Int = 0
        while position < text.tokens.count, all.count > 2 {
            let ranges: [Range<Int>] = Self.items(after: position, in: text)
            var kept: [Item] = []
            for range in ranges {
                let item: Item = Self.item(range, in: text, starts)
                guard kept.count > 1, kept.suffix(2).allSatisfy({ $0.shape == item.shape }),
                    let last = kept.last,
                    (item.identifiers + last.identifiers).allSatisfy({ useCounts[$0] == 1 })
                else {
                    kept.append(item)
                    continue
                }
                for (own, other) in zip(item.identifiers, last.identifiers) {
                    representatives[own] = other
                }
                // With the comma before it.
                removed.append(range.lowerBound - 1..<range.upperBound)
            }
            position = max(position + 1, ranges.last?.upperBound ?? 0)
        }
        guard !representatives.isEmpty else { return }
        let numbered: [(range: Range<Int>, text: String)] = all.filter {
            representatives[$0.identifier] == nil
        }.map { ($0.tokens, " $\($0.identifier) ") }
        sites = ParameterSites(SQLText(text.replacing(numbered + removed.map { ($0, "") })))
    }

    /// The parameter of the shortened statement that has the type of an original one.
    package func representative(of identifier: String) -> String {
        representatives[identifier] ?? identifier
    }

    /// The items of the list that a keyword begins; none for any other token.
    private static func items(after keyword: Int, in text: SQLTokens) -> [Range<Int>] {
        guard text.isSymbol(keyword + 1, "("), let close = text.closing(keyword + 1) else {
            return []
        }
        if text.isWord(keyword, "IN") {
            guard !text.beginsQuery(keyword + 2),
                !(keyword + 2..<close).contains(where: { text.isWord($0, "SELECT", "FROM") })
            else { return [] }
            return text.items(keyword + 2..<close, depth: text.tokens[keyword].depth + 1)
        }
        guard text.isWord(keyword, "VALUES") else { return [] }
        var rows: [Range<Int>] = [keyword + 1..<close + 1]
        while let end = rows.last?.upperBound, text.isSymbol(end, ","), text.isSymbol(end + 1, "("),
            let next = text.closing(end + 1)
        {
            rows.append(end + 1..<next + 1)
        }
        return rows
    }

    private static func item(
        _ range: Range<Int>, in text: SQLTokens, _ starts: [Int: ParameterSite]
    ) -> Item {
        var item = Item()
        var position: Int = range.lowerBound
        while position < range.upperBound {
            let site: ParameterSite? = starts[position]
            item.shape.append(site == nil ? text.text(position..<position + 1) : "?")
            if let site { item.identifiers.append(site.identifier) }
            position = site?.tokens.upperBound ?? position + 1
        }
        return item
    }
}
