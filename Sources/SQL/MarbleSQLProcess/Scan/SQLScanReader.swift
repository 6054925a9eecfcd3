internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleStore

/// A thread of a scan: hands out record batches in chunks of the size that DuckDB works with. A column of a batch is decoded only
/// once DuckDB asks for it.
final class SQLScanReader {
    private let scan: SQLScan
    /// For each of the plan's columns; nil for those that aren't the table's.
    private let readers: [SQLColumnReader?]
    /// Whether each reader has the current batch.
    private var hasBegun: [Bool]
    private var batch: SQLBatch?
    /// The columns of a file's batch that have been verified. Dead rows divide a batch into several stretches, which share them.
    private var stored: [(column: EncodedColumn, rowCount: Int)?] = []
    private var storedBatch: (file: TableFileContent, number: Int)?
    private var batchRowCount: Int = 0
    private var chunk: Range<Int> = 0..<0
    private let chunkRowCountMax = Int(duckdb.vector_size())

    init(_ scan: SQLScan) {
        self.scan = scan
        readers = scan.columns.map { column in
            column.map {
                SQLColumnReader($0.type, repeatedTexts: scan.database.repeatedTexts)
            }
        }
        hasBegun = readers.map { _ in false }
    }

    /// Moves to the next chunk, and returns its row count; 0 at the end.
    func advance() throws(FlightError) -> Int {
        guard let batches = scan.batches else { return scan.count(atMost: chunkRowCountMax) }
        while chunk.upperBound == batchRowCount {
            batch = try batches.next()
            switch batch {
            case .rows(let rows): batchRowCount = rows.rowCount
            case .stored(let place):
                if storedBatch?.file !== place.file || storedBatch?.number != place.batch {
                    (stored, storedBatch) = (
                        place.columns.map { _ in nil }, (place.file, place.batch)
                    )
                }
                batchRowCount = place.rows.count
            case nil: return 0
            }
            chunk = 0..<0
            for column in hasBegun.indices { hasBegun[column] = false }
        }
        chunk = (chunk.upperBound..<batchRowCount).prefix(chunkRowCountMax)
        return chunk.count
    }

    /// Puts the current chunk of one of the plan's columns into a vector.
    func fill(_ vector: duckdb_vector?, with column: Int) throws(FlightError) {
        guard let reader = readers[column], let position = scan.columns[column]?.position else {
            return
        }
        try reportingDamage { () throws(FlightError) in
            switch exchange(&hasBegun[column], with: true) ? nil : batch {
            case .rows(let rows): try reader.begin(rows.columns[position])
            case .stored(let place):
                try reader.begin(
                    storedColumn(position, of: place), at: place.columns[position], of: place)
            case nil: break
            }
            try reader.fill(vector, with: chunk)
        }
    }

    private func storedColumn(_ position: Int, of place: SQLBatch.Place) throws(FlightError)
        -> EncodedColumn
    {
        if stored[position] == nil {
            // A plain batch is read as a whole.
            let positions: Range<Int> =
                place.file.isEncoded ? position..<position + 1 : stored.indices
            let (columns, rowCount) = try place.read(positions)
            stored.replaceSubrange(positions, with: columns.map { ($0, rowCount) })
        }
        return try place.reading { () throws(ArrowError) in
            guard let (column, rowCount) = stored[position], place.rows.upperBound <= rowCount
            else {
                throw ArrowError(.malformed, "batch \(place.batch) has too few rows")
            }
            return column
        }
    }

    /// The current chunk of a column of partial aggregates, in the type that it has arrived with. The caller destroys it.
    func convert(_ position: Int) throws(FlightError) -> duckdb_data_chunk? {
        guard case .rows(let rows) = batch, position < rows.columns.count else {
            throw FlightError(.internal, "another node has returned too few partial aggregates")
        }
        return try scan.database.columnType(rows.schema.fields[position]).chunk(
            rows.columns[position].slice(offset: chunk.lowerBound, length: chunk.count))
    }

    private func reportingDamage<Result>(_ body: () throws(FlightError) -> Result)
        throws(FlightError) -> Result
    {
        do throws(FlightError) { return try body() } catch {
            if error.cause is UnreadableFile { scan.fail(error) }
            throw error
        }
    }
}
