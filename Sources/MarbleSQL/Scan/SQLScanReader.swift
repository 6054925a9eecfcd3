internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import MarbleStore

/// A thread of a scan: hands out record batches in chunks of the size that DuckDB works with. A column of a batch is decoded only
/// once DuckDB asks for it.
final class SQLScanReader {
    private let scan: SQLScan
    private let connection: SQLConnection
    /// For each of the plan's columns; nil for those that aren't the table's.
    private let readers: [SQLColumnReader?]
    /// Whether each reader has the current batch.
    private var hasBegun: [Bool]
    private var batch: SQLBatch?
    /// The current batch's columns, if it is in a file.
    private var stored: [EncodedColumn] = []
    private var batchRowCount: Int = 0
    private var chunk: Range<Int> = 0..<0
    private let chunkRowCountMax = Int(duckdb.vector_size())

    init(_ scan: SQLScan) throws(FlightError) {
        let connection: SQLConnection = try scan.database.connect()
        (self.scan, self.connection) = (scan, connection)
        readers = scan.columns.map { column in
            column.map {
                SQLColumnReader($0.type, on: connection, repeatedTexts: scan.database.repeatedTexts)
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
                stored = try reportingDamage { () throws(FlightError) in try place.read() }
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
                try reader.begin(stored[position], at: place.columns[position], of: place)
            case nil: break
            }
            try reader.fill(vector, with: chunk)
        }
    }

    /// The current chunk of a column of partial aggregates, in the type that it has arrived with. The caller destroys it.
    func convert(_ position: Int) throws(FlightError) -> duckdb_data_chunk? {
        guard case .rows(let rows) = batch, position < rows.columns.count else {
            throw FlightError(.internal, "another node has returned too few partial aggregates")
        }
        return try scan.database.columnType(rows.schema.fields[position], on: connection).chunk(
            rows.columns[position].slice(offset: chunk.lowerBound, length: chunk.count),
            on: connection)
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
