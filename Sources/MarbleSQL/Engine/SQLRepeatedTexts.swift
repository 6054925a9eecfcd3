internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import Synchronization

/// Columns of tables' files in which few texts repeat often. DuckDB groups and joins them in half of the time when each
/// text comes once, and a number for each row, so these numbers are kept for the statements that follow.
final class SQLRepeatedTexts: Sendable {
    /// A column of a batch of a file.
    private struct Key: Hashable {
        var path: String
        var batch: Int
        var column: Int
    }

    /// DuckDB uses what it has found for a text only where a chunk of 2,048 rows has more than twice as many.
    private static let textCountMax = 1000

    /// What is used is in `recent`. Once that has half of the bytes, it takes the place of `former`, which is forgotten.
    private struct State {
        var recent: [Key: SQLRepeatedText?] = [:]
        var former: [Key: SQLRepeatedText?] = [:]
        var recentByteCount = 0
    }

    private let state = Mutex(State())
    private let byteCountMax: Int

    init(byteCountMax: Int) { self.byteCountMax = byteCountMax }

    /// The texts of a column of a batch; nil if it has none, if they don't repeat, or if the rows aren't in a file.
    func texts(
        of column: Int, in batch: SQLBatch, _ type: SQLColumnType, on connection: SQLConnection
    ) throws(FlightError) -> SQLRepeatedText? {
        // All texts are looked at, so it is worth it only if many are read.
        guard let place = batch.place, place.whole.columns[column].type.isText,
            batch.rows.rowCount >= place.whole.rowCount / 2
        else { return nil }
        let key = Key(
            path: place.path, batch: place.batch, column: place.columns[column])
        let known = state.withLock { state -> SQLRepeatedText?? in
            if let known = state.recent[key] { return known }
            guard let known = state.former.removeValue(forKey: key) else { return nil }
            keep(known, key, &state)
            return known
        }
        if let known { return known }
        let array = place.whole.columns[column]
        let made = try ArrowRepeatedValues(array, valueCountMax: Self.textCountMax).map {
            (values) throws(FlightError) in
            try SQLRepeatedText(values, of: array, type, on: connection)
        }
        state.withLock { keep(made, key, &$0) }
        return made
    }

    private func keep(_ texts: SQLRepeatedText?, _ key: Key, _ state: inout State) {
        guard state.recent.updateValue(texts, forKey: key) == nil else { return }
        state.recentByteCount += 256 + (texts?.byteCount ?? 0)
        guard state.recentByteCount > byteCountMax / 2 else { return }
        state.former = state.recent
        state.recent = [:]
        state.recentByteCount = 0
    }
}

/// A column's texts, as DuckDB has them, and which of them each row has.
final class SQLRepeatedText: @unchecked Sendable {
    // Sendable: DuckDB only reads what is made here.

    private var texts: duckdb_data_chunk?
    private let codes: [UInt16]
    let byteCount: Int

    init(
        _ values: ArrowRepeatedValues, of array: ArrowArray, _ type: SQLColumnType,
        on connection: SQLConnection
    ) throws(FlightError) {
        codes = values.codes
        let rows: ArrowRecordBatch
        do throws(ArrowError) {
            rows = try ArrowRecordBatch(
                schema: ArrowSchema([ArrowField("", array.type)]), columns: [array]
            ).take(rows: values.firstRows)
        } catch {
            throw FlightError(.internal, error.message, cause: error)
        }
        byteCount = rows.byteCount + 16 * rows.rowCount + 2 * codes.count
        texts = try type.chunk(rows.columns[0], on: connection)
    }

    deinit { duckdb.destroy_data_chunk(&texts) }

    /// Has a vector use the values of some rows.
    func reference(_ rows: Range<Int>, from vector: duckdb_vector?) {
        let selection = duckdb.create_selection_vector(idx_t(rows.count))
        // The vector keeps its memory.
        defer { duckdb.destroy_selection_vector(selection) }
        guard let numbers = duckdb.selection_vector_get_data_ptr(selection) else { return }
        codes.withUnsafeBufferPointer { codes in
            for (position, row) in rows.enumerated() { numbers[position] = UInt32(codes[row]) }
        }
        duckdb.vector_reference_vector(vector, duckdb.data_chunk_get_vector(texts, 0))
        duckdb.slice_vector(vector, selection, idx_t(rows.count))
    }
}
