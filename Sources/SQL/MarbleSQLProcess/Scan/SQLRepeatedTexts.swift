internal import CMarbleDuckDB
internal import MarbleArrow
internal import MarbleFlight
internal import Synchronization

/// Columns of tables' files in which few texts repeat often, and which have no dictionary.
/// DuckDB groups and joins them in half of the time when each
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

    /// The texts of a whole column of a file's batch; nil if it has none, or if they don't repeat.
    func texts(
        of array: ArrowArray, at position: Int, in place: SQLBatch.Place, _ type: SQLColumnType
    ) throws(FlightError) -> SQLRepeatedText? {
        // All texts are looked at, so it is worth it only if many are read.
        guard array.type.isText, place.rows.count >= array.length / 2 else { return nil }
        let key = Key(path: place.path, batch: place.batch, column: position)
        let known = state.withLock { state -> SQLRepeatedText?? in
            if let known = state.recent[key] { return known }
            guard let known = state.former.removeValue(forKey: key) else { return nil }
            keep(known, key, &state)
            return known
        }
        if let known { return known }
        let made = try ArrowRepeatedValues(array, valueCountMax: Self.textCountMax).map {
            (values) throws(FlightError) in
            try SQLRepeatedText(values, of: array, type)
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
final class SQLRepeatedText: Sendable {
    private let texts: SQLDictionary
    private let codes: [UInt16]
    let byteCount: Int

    init(
        _ values: ArrowRepeatedValues, of array: ArrowArray, _ type: SQLColumnType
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
        texts = try SQLDictionary(rows.columns[0], type)
    }

    /// Has a vector use the values of some rows.
    func reference(_ rows: Range<Int>, from vector: duckdb_vector?) {
        texts.reference(rowCount: rows.count, from: vector) { positions in
            codes.withUnsafeBufferPointer { codes in
                for (index, row) in rows.enumerated() { positions[index] = UInt32(codes[row]) }
            }
        }
    }
}
