extension ArrowArray {
    /// The array without values.
    static func empty(_ type: ArrowType) -> ArrowArray {
        ArrowColumnBuilder(type).finish()
    }

    /// Concatenates arrays of the same type into newly allocated memory. Throws `invalidArgument`
    /// if `arrays` is empty or the types differ, and `limitExceeded` if the result is too large for
    /// one array.
    public static func concatenate(_ arrays: [ArrowArray]) throws(ArrowError) -> ArrowArray {
        guard let first = arrays.first else {
            throw ArrowError(.invalidArgument, "there is no array to concatenate")
        }
        var runs = ArrowRunList()
        for (source, array) in arrays.enumerated() {
            guard array.type.matches(first.type) else {
                throw ArrowError(
                    .invalidArgument,
                    "values of \(array.type) can't be appended to an array of \(first.type)")
            }
            runs.append(source: Int32(source), 0..<array.length)
        }
        guard runs.rowCount <= ArrowLimits.rowCountMax else {
            throw ArrowError(
                .limitExceeded, "\(runs.rowCount) values don't fit into one array")
        }
        return try ArrowGatherKernel(
            type: first.type, sources: arrays, runs: runs.runs, rowCount: runs.rowCount
        ).run(name: "\(first.type)")
    }

    /// Copies the values at the given row indices into a new array, in order. Indices may repeat.
    /// Traps if an index is out of bounds; throws `limitExceeded` as `concatenate` does.
    public func take(rows: some Sequence<Int>) throws(ArrowError) -> ArrowArray {
        var runs = ArrowRunList()
        // Callers in other modules get no specialized loop.
        for row in Array(rows) {
            checkRow(row)
            runs.append(source: 0, row..<row + 1)
        }
        return try ArrowGatherKernel(
            type: type, sources: [self], runs: runs.runs, rowCount: runs.rowCount
        ).run(name: "\(type)")
    }
}
