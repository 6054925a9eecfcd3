extension ArrowRecordBatch {
    /// Returns the rows for which a boolean mask is true. Rows with a null mask value are excluded.
    ///
    /// ```swift
    /// let open = try orders.filter(by: orders.column("isOpen")!)
    /// ```
    ///
    /// Throws `invalidArgument` if the mask is not boolean, or its length differs from the batch's.
    public func filter(by mask: ArrowArray) throws(ArrowError) -> ArrowRecordBatch {
        guard mask.length == rowCount else {
            throw ArrowError(
                .invalidArgument,
                "a filter of \(mask.length) booleans can't be applied to a batch of \(rowCount) rows"
            )
        }
        return try selecting(mask.trueRows())
    }

    /// Returns the rows whose value in a column satisfies a predicate.
    ///
    /// ```swift
    /// let large = try orders.filter("amount") { (amount: Double) in amount > 100 }
    /// ```
    ///
    /// Rows with a null value are excluded, unless the closure takes an optional. Throws
    /// `invalidArgument` if the column does not exist, or if its values cannot be read as the Swift
    /// type.
    public func filter<Value: ArrowElement>(
        _ name: String, as type: Value.Type = Value.self, _ isIncluded: (Value) -> Bool
    ) throws(ArrowError) -> ArrowRecordBatch {
        let column = try self[name, as: type]
        if column.array.nullCount == 0, column.array.type.isStored(as: type) {
            // One copy of all costs less than reading each.
            let values = try [Value](column.array)
            return try filter { isIncluded(values[$0]) }
        }
        let null = Value.arrowNull
        return try filter { row in
            guard let value = column[row] ?? null else { return false }
            return isIncluded(value)
        }
    }

    /// Returns the rows whose zero-based index satisfies a predicate. Use this method to filter on
    /// several columns.
    ///
    /// ```swift
    /// let (city, amount) = (try orders["city", as: String.self], try orders["amount", as: Double.self])
    /// let some = try orders.filter { row in city[row] == "Paris" && (amount[row] ?? 0) > 100 }
    /// ```
    public func filter(_ isIncluded: (_ row: Int) -> Bool) throws(ArrowError) -> ArrowRecordBatch {
        var rows = ArrowRunList()
        for row in 0..<rowCount where isIncluded(row) { rows.append(source: 0, row..<row + 1) }
        return try selecting(rows)
    }

    /// The rows whose bit is set: row `i` has bit `i % 64` of word `i / 64`. Bits behind the last row must be zero.
    package func filter(bits: [UInt64]) throws(ArrowError) -> ArrowRecordBatch {
        var rows = ArrowRunList()
        for (index, word) in bits.enumerated() { rows.append(bits: word, from: index * 64) }
        return try selecting(rows)
    }

    /// Rows of this batch; the batch itself if it is all of them.
    func selecting(_ rows: ArrowRunList) throws(ArrowError) -> ArrowRecordBatch {
        rows.isAll(of: rowCount) ? self : try gathering(rows)
    }

    /// Rows of this batch, copied into memory of their own.
    func gathering(_ rows: ArrowRunList) throws(ArrowError) -> ArrowRecordBatch {
        var gathered: [ArrowArray] = []
        gathered.reserveCapacity(columns.count)
        for (field, column) in zip(schema.fields, columns) {
            gathered.append(try column.gathering(rows, name: field.name))
        }
        return ArrowRecordBatch(checked: schema, rowCount: rows.rowCount, columns: gathered)
    }
}

extension ArrowArray {
    /// Returns the values for which a boolean mask is true. Otherwise behaves like
    /// `ArrowRecordBatch.filter(by:)`.
    public func filter(by mask: ArrowArray) throws(ArrowError) -> ArrowArray {
        guard mask.length == length else {
            throw ArrowError(
                .invalidArgument,
                "a filter of \(mask.length) booleans can't be applied to an array of \(length) values"
            )
        }
        let rows = try mask.trueRows()
        return rows.isAll(of: length) ? self : try gathering(rows, name: "\(type)")
    }

    func gathering(_ rows: ArrowRunList, name: String) throws(ArrowError) -> ArrowArray {
        try ArrowGatherKernel(
            type: type, sources: [self], runs: rows.runs, rowCount: rows.rowCount
        ).run(name: name)
    }

    /// The rows that are true, of an array of booleans.
    fileprivate func trueRows() throws(ArrowError) -> ArrowRunList {
        guard type.valueType == .bool else {
            throw ArrowError(
                .invalidArgument, "a filter must be an array of booleans, not of \(type)")
        }
        var rows = ArrowRunList()
        guard layout == .bit else {
            let column = ArrowColumn<Bool>(trusting: self)
            for row in 0..<length where column[row] == true {
                rows.append(source: 0, row..<row + 1)
            }
            return rows
        }
        defer { withExtendedLifetime(owner) {} }
        for start in stride(from: 0, to: length, by: 64) {
            let count = min(64, length - start)
            var bits = ArrowBitmap.word(valuesBase, at: offset + start, count: count)
            if nullCount > 0 {
                bits &= ArrowBitmap.word(validityBase, at: offset + start, count: count)
            }
            rows.append(bits: bits, from: start)
        }
        return rows
    }
}

extension ArrowRunList {
    /// Appends the rows whose bit is set; the lowest one is that of the row `start`.
    fileprivate mutating func append(bits: UInt64, from start: Int) {
        var (bits, row) = (bits, start)
        while bits != 0 {
            let skipped = bits.trailingZeroBitCount
            bits >>= UInt64(skipped)
            row += skipped
            let taken = (~bits).trailingZeroBitCount
            append(source: 0, row..<row + taken)
            bits = taken == 64 ? 0 : bits >> UInt64(taken)
            row += taken
        }
    }

    /// Whether these are all rows of a batch, as they lie.
    fileprivate func isAll(of count: Int) -> Bool {
        rowCount == count && (runs.isEmpty || runs.count == 1 && runs[0].start == 0)
    }
}
