import MarbleArrow

extension ChunkRows {
    /// The chunk's own index, in memory: built by whoever asks first, then remembered.
    func index(on columns: [Int]) throws(StoreError) -> HashIndex {
        if let known = indexes.hashes[columns] { return known }
        var entries: [RankedRow] = []
        entries.reserveCapacity(rowCount)
        IndexValues(of: try read(columns: columns), columns: columns).appendHashes(to: &entries)
        let index = HashIndex(
            &entries, of: HashIndex.Subject(columns: columns, checksum: 0, batchEnds: [rowCount]))
        indexes.hashes.add(index)
        return index
    }

    /// Copies some columns of scattered rows, and decodes only the blocks that have them. The columns keep their positions, and the
    /// others are placeholders of the type `null`.
    ///
    /// - Parameters:
    ///   - rows: ascending; at least one.
    ///   - columns: nil for all.
    func take(_ rows: [Int], columns: [Int]?) throws(StoreError) -> ArrowRecordBatch {
        let checked: CheckedRows = try checked(columns: columns, at: rows)
        let hull: Range<Int> = rows[0]..<rows[rows.count - 1] + 1
        func batch(_ schema: ArrowSchema, _ array: (Int) throws(ArrowError) -> ArrowArray)
            throws(ArrowError) -> ArrowRecordBatch
        {
            let nulls = try ArrowArray(type: .null, length: rows.count, validity: nil, buffers: [])
            var arrays = [ArrowArray](repeating: nulls, count: schema.fields.count)
            var fields = [ArrowField](repeating: ArrowField("", .null), count: arrays.count)
            for position in columns.map({ Array(Set($0)) }) ?? Array(arrays.indices) {
                (arrays[position], fields[position]) = (
                    try array(position), schema.fields[position]
                )
            }
            return try ArrowRecordBatch(schema: ArrowSchema(fields), columns: arrays)
        }
        switch checked {
        case .plain(let whole):
            if hull.count == rows.count { return whole.slice(offset: rows[0], length: rows.count) }
            return try gathering {
                try batch(whole.schema) { (position) throws(ArrowError) in
                    try whole.columns[position].take(rows: rows)
                }
            }
        case .encoded(let encoded):
            return try encoded.decoding { () throws(ArrowError) in
                try batch(encoded.schema) { (position) throws(ArrowError) in
                    try encoded[position].array(takingAscending: rows)
                }
            }
        }
    }
}
