package import MarbleArrow

/// The difference between two consecutive versions of a table's columns. Its size doesn't depend on the unchanged columns.
package struct ColumnChange: Sendable {
    /// Consecutive columns that were consecutive before.
    package struct Span: Sendable {
        package var position: Int
        package var formerPosition: Int
        package var count: Int

        package init(position: Int, formerPosition: Int, count: Int) {
            self.position = position
            self.formerPosition = formerPosition
            self.count = count
        }
    }

    /// The log index of the change.
    package let index: UInt64
    package let formerCount: Int
    /// The columns that the table kept.
    package private(set) var kept: [Span] = []
    /// The columns that were dropped or are defined differently now, by their former positions.
    package private(set) var formerFields: [Int: ArrowField] = [:]
    /// The schema's former metadata, which is part of the files; nil if it is unchanged.
    package let formerMetadata: ArrowMetadata?
    /// By position: the added columns, and those whose type was `null`.
    package internal(set) var fills: [Int: ColumnFill] = [:]

    /// - Parameter sources: for each column of `schema`, its position in `former`; nil for an added column.
    init(at index: UInt64, from former: ArrowSchema, to schema: ArrowSchema, sources: [Int?]) {
        self.index = index
        formerCount = former.fields.count
        formerMetadata = former.metadata == schema.metadata ? nil : former.metadata
        var isUnchanged = [Bool](repeating: false, count: formerCount)
        for case (let position, let source?) in sources.enumerated() {
            isUnchanged[source] =
                former.fields[source] == schema.fields[position]
                && former.fields[source].name.exact == schema.fields[position].name.exact
            if let last = kept.last, last.position + last.count == position,
                last.formerPosition + last.count == source
            {
                kept[kept.count - 1].count += 1
            } else {
                kept.append(Span(position: position, formerPosition: source, count: 1))
            }
        }
        for position in 0..<formerCount where !isUnchanged[position] {
            formerFields[position] = former.fields[position]
        }
    }

    var dropsColumns: Bool { kept.reduce(0) { $0 + $1.count } < formerCount }

    /// For each of the `count` columns after the change, its former position.
    func sources(count: Int) -> [Int?] {
        var sources = [Int?](repeating: nil, count: count)
        for span in kept {
            for offset in 0..<span.count {
                sources[span.position + offset] = span.formerPosition + offset
            }
        }
        return sources
    }

    /// The columns before the change.
    func schema(before schema: ArrowSchema) -> ArrowSchema {
        let fields: [ArrowField] = schema.fields
        var former = [ArrowField](repeating: fields[0], count: formerCount)
        for span in kept {
            for offset in 0..<span.count {
                former[span.formerPosition + offset] = fields[span.position + offset]
            }
        }
        for (position, field) in formerFields { former[position] = field }
        return ArrowSchema(former, metadata: formerMetadata ?? schema.metadata)
    }
}
