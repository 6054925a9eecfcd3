internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleStore

/// Puts one column of successive batches into DuckDB's vectors, for one thread of a scan.
///
/// Numbers are decoded straight into the vector, a chunk at a time, so they stay in the processor's cache. A file's dictionary of
/// strings becomes a dictionary vector, which DuckDB filters and groups without comparing each row's string.
final class SQLColumnReader {
    private enum Source {
        case array(ArrowArray)
        case numbers(EncodedColumn, stored: ArrowArray, width: Int)
        case codes(EncodedColumn, stored: ArrowArray, SQLDictionary)
        case repeated(SQLRepeatedText, firstRow: Int)
    }

    private let type: SQLColumnType
    private let repeatedTexts: SQLRepeatedTexts
    private var source: Source?
    /// Consecutive batches of a file share their dictionary.
    private var lastDictionary: (file: TableFileContent, values: SQLDictionary)?
    private var path: String = ""

    init(_ type: SQLColumnType, repeatedTexts: SQLRepeatedTexts) {
        self.type = type
        self.repeatedTexts = repeatedTexts
    }

    /// Continues with a column that the node has sent.
    func begin(_ array: ArrowArray) throws(FlightError) {
        try check(array.type)
        source = source(of: EncodedColumn(array), stored: array)
    }

    /// Continues with rows of a column of a table file.
    ///
    /// - Parameter position: The column's position in the file.
    func begin(_ column: EncodedColumn, at position: Int, of place: SQLBatch.Place)
        throws(FlightError)
    {
        path = place.path
        try check(column.type)
        let stored: ArrowArray = try place.reading { () throws(ArrowError) in
            try column.stored(place.rows)
        }
        if type.numberWidth != nil {
            source = source(of: column, stored: stored)
        } else if let values = try dictionary(of: column, in: place) {
            source = .codes(column, stored: stored, values)
        } else if column.dictionary == nil, let whole = column.mapped,
            let texts = try repeatedTexts.texts(
                of: whole, at: position, in: place, type)
        {
            source = .repeated(texts, firstRow: place.rows.lowerBound)
        } else {
            source = .array(
                try place.reading { () throws(ArrowError) in try column.decode(stored) })
        }
    }

    private func check(_ found: ArrowType) throws(FlightError) {
        guard found.hasSameBytes(as: type.arrowType) else {
            throw FlightError(.internal, "a scanned column is \(found), not \(type.arrowType)")
        }
    }

    private func source(of column: EncodedColumn, stored: ArrowArray) -> Source {
        type.numberWidth.map { .numbers(column, stored: stored, width: $0) } ?? .array(stored)
    }

    /// Nil unless the column has a dictionary that fits into a vector together with a null.
    private func dictionary(of column: EncodedColumn, in place: SQLBatch.Place) throws(FlightError)
        -> SQLDictionary?
    {
        guard let values = column.dictionary, values.length < duckdb.vector_size() else {
            return nil
        }
        if let lastDictionary, lastDictionary.file === place.file { return lastDictionary.values }
        let entries: ArrowArray = try place.reading { () throws(ArrowError) in
            let null = ArrowColumnBuilder(values.type)
            null.appendNull()
            return try .concatenate([values, null.finish()])
        }
        let dictionary = try SQLDictionary(entries, type)
        lastDictionary = (place.file, dictionary)
        return dictionary
    }

    /// - Parameter rows: Counted from the first row of what `begin` was given.
    func fill(_ vector: duckdb_vector?, with rows: Range<Int>) throws(FlightError) {
        func slice(_ array: ArrowArray) -> ArrowArray {
            array.slice(offset: rows.lowerBound, length: rows.count)
        }
        if case .array(let array) = source {
            return try type.reference(slice(array), from: vector)
        }
        try SQLBatch.Place.reading(path) { () throws(ArrowError) in
            switch source {
            case .array, nil: break
            case .numbers(let column, let stored, let width):
                guard let target = duckdb.vector_get_data(vector) else { return }
                let numbers: ArrowArray = slice(stored)
                try column.writeNumbers(numbers, to: target, width: width)
                Self.copyValidity(of: numbers, to: vector)
            case .codes(let column, let stored, let dictionary):
                try dictionary.reference(rowCount: rows.count, from: vector) {
                    (codes) throws(ArrowError) in try column.writeCodes(slice(stored), to: codes)
                }
            case .repeated(let texts, let firstRow):
                texts.reference(
                    firstRow + rows.lowerBound..<firstRow + rows.upperBound, from: vector)
            }
        }
    }

    /// Both bitmaps have a set bit for each value, starting at the least significant bit.
    private static func copyValidity(of array: ArrowArray, to vector: duckdb_vector?) {
        guard let validity = array.alignedValidity else { return }
        duckdb.vector_ensure_validity_writable(vector)
        let target = UnsafeMutableRawBufferPointer(
            start: duckdb.vector_get_validity(vector), count: validity.count)
        validity.withUnsafeBytes { target.copyMemory(from: $0) }
    }
}

/// Distinct values in DuckDB's representation, which vectors refer to by their positions.
final class SQLDictionary: @unchecked Sendable {
    // Sendable: DuckDB only reads what is made here.

    private var chunk: duckdb_data_chunk?

    init(_ values: ArrowArray, _ type: SQLColumnType)
        throws(FlightError)
    {
        chunk = try type.chunk(values)
    }

    deinit { duckdb.destroy_data_chunk(&chunk) }

    /// Has a vector use the values whose positions `write` provides.
    func reference<Failure: Error>(
        rowCount: Int, from vector: duckdb_vector?,
        _ write: (UnsafeMutablePointer<UInt32>) throws(Failure) -> Void
    ) throws(Failure) {
        let selection = duckdb.create_selection_vector(idx_t(rowCount))
        // The vector keeps its memory.
        defer { duckdb.destroy_selection_vector(selection) }
        guard let positions = duckdb.selection_vector_get_data_ptr(selection) else { return }
        try write(positions)
        duckdb.vector_reference_vector(vector, duckdb.data_chunk_get_vector(chunk, 0))
        duckdb.slice_vector(vector, selection, idx_t(rowCount))
    }
}
