internal import MarbleArrow

/// Hashes of values, which are comparable within one process.
enum RowHash {
    static func of(_ row: Int, in columns: [ArrowArray]) -> Int {
        columns.reduce(0) { of($1.value(at: row), after: $0) }
    }

    static func of(_ value: ArrowValue, after seed: Int) -> Int {
        var hasher = Hasher()
        hasher.combine(seed)
        switch value {
        // Swift would equate strings that differ only in their normalization.
        case .text(let text): hasher.combine(ArrowValue.bytes(Array(text.utf8)))
        case .double(let number) where number.isNaN: break
        case .list(let items): hasher.combine(items.reduce(1) { of($1, after: $0) })
        default: hasher.combine(value)
        }
        return hasher.finalize()
    }
}
