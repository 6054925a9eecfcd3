import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Synchronization

/// Where the rows of a chunk lie: a batch of a table's file. Nothing of it is read before it is used, so that opening a
/// file takes no longer for its rows; its columns are checked before each use.
final class FileBatch: Sendable {
    /// What all batches of a file share.
    final class File: Sendable {
        let name: String
        /// The range of the keys' first eight bytes; nil without a key.
        let keyPrefixes: ClosedRange<UInt64>?
        let schema: ArrowSchema
        private let damaged: DamagedFiles?
        /// Called when the file is found to be damaged.
        let markDamaged: @Sendable () -> Void

        init(
            name: String, keyPrefixes: ClosedRange<UInt64>?,
            schema: ArrowSchema, damaged: DamagedFiles?,
            markDamaged: @escaping @Sendable () -> Void
        ) {
            self.name = name
            self.keyPrefixes = keyPrefixes
            self.schema = schema
            self.damaged = damaged
            self.markDamaged = markDamaged
        }

        /// Has the file fetched anew, and says which part of it is the reason.
        func damage(in part: String) -> StoreError {
            markDamaged()
            let outlook: String =
                if damaged?.lost.contains(name) == true {
                    ", and no intact copy was found"
                } else if damaged?.isRepairable == true {
                    "; this node fetches the file from another node"
                } else {
                    ""
                }
            var error = StoreError(
                .damaged, "\(part) in the table file \(name) is damaged\(outlook)")
            error.file = name
            error.isTemporary = damaged?.isRepairable ?? false
            return error
        }
    }

    private struct Checked {
        let content: TableFileContent
        /// nil before the first check.
        var rows: CheckedRows?
        /// By column, for those that lookups have read; empty if there are none. `rows` has these columns.
        var blocks: [ColumnChecksums?] = []
        /// Whether a lookup has used `blocks` since the last call of `releaseIdleChecksums`.
        var isLookedUp: Bool = false
    }

    let file: File
    /// The batch's position in the file.
    let number: Int
    let rowCount: Int
    /// What is known of the columns' values.
    let statistics: [ColumnStatistics?]
    private let checksums: [UInt32]
    private let checked: Mutex<Checked>

    init(
        file: File, content: TableFileContent, number: Int, rowCount: Int, checksums: [UInt32],
        statistics: [ColumnStatistics?]
    ) {
        self.statistics = statistics
        self.file = file
        self.number = number
        self.rowCount = rowCount
        self.checksums = checksums
        checked = Mutex(Checked(content: content))
    }

    var isEncoded: Bool { checked.withLock { $0.content.encoding != nil } }

    /// Whether some columns all have dictionaries, whose values are short. It reads no rows.
    func hasDictionaries(for columns: [Int]) -> Bool {
        checked.withLock { $0.content.encoding }.map { columns.allSatisfy($0.hasDictionary) }
            ?? columns.isEmpty
    }

    /// The distinct values of a column in the whole file; nil if it has no intact dictionary.
    func dictionary(of column: Int) -> ArrowArray? {
        try? checked.withLock { $0.content.encoding }?.dictionary(of: column, .checksums)
    }

    /// Reads from another copy of the file from now on.
    func replace(_ content: TableFileContent) {
        checked.withLock { $0 = Checked(content: content) }
    }

    /// Returns the rows. Throws `damaged` if a column isn't as it was written.
    ///
    /// - Parameter columns: positions in the schema; nil for all.
    func check(columns: [Int]?) throws(StoreError) -> CheckedRows {
        let (content, known) = checked.withLock { ($0.content, $0.rows) }
        return try check(columns ?? Array(checksums.indices), of: content, known: known)
    }

    /// Returns the rows for a lookup, which may read only those that it has passed to the verifier.
    ///
    /// The first lookup in a column verifies all of it, and computes the checksums of its blocks.
    func unverified(columns: [Int]?) throws(StoreError) -> (CheckedRows, RowVerifier) {
        let wanted = columns ?? Array(checksums.indices)
        let state = checked.withLock { checked in
            checked.isLookedUp = true
            return checked
        }
        let known = state.blocks.isEmpty ? [] : wanted.compactMap { state.blocks[$0] }
        if let rows = state.rows, known.count == wanted.count {
            return (rows, RowVerifier(known, of: self))
        }
        let due = Set(wanted).subtracting(known.map(\.position)).sorted()
        let rows = try check(due, of: state.content, known: state.rows)
        for column in due {
            guard let blocks = blockChecksums(of: column, in: rows, state.content) else {
                throw damage(in: column)
            }
            update(state.content) { checked in
                if checked.blocks.isEmpty { checked.blocks = checksums.map { _ in nil } }
                checked.blocks[column] = blocks
            }
        }
        return (rows, RowVerifier(known, of: self))
    }

    /// Frees the checksums of the blocks, unless a lookup has used them since the last call.
    func releaseIdleChecksums() {
        checked.withLock { if !exchange(&$0.isLookedUp, with: false) { $0.blocks = [] } }
    }

    /// Nil if the column is damaged.
    private func blockChecksums(of column: Int, in rows: CheckedRows, _ content: TableFileContent)
        -> ColumnChecksums?
    {
        guard case .plain(let batch) = rows else {
            return try? content.encoding?.blockChecksums(of: column, inBatch: number)
        }
        var sum: UInt32 = 0
        let values = ArrayChecksums(batch.columns[column], continuing: &sum)
        return sum == checksums[column] ? ColumnChecksums(position: column, values: values) : nil
    }

    private func check(_ due: [Int], of content: TableFileContent, known: CheckedRows?)
        throws(StoreError) -> CheckedRows
    {
        if let known, due.isEmpty { return known }
        guard let encoding = content.encoding else {
            return try checkPlain(due, of: content, known: known)
        }
        return try check(due, encodedBy: encoding, of: content, known: known)
    }

    /// Changes the state, unless the file has been replaced during a check.
    private func update(_ content: TableFileContent, _ change: (inout Checked) -> Void) {
        checked.withLock { if $0.content === content { change(&$0) } }
    }

    private func checkPlain(
        _ due: [Int], of content: TableFileContent, known: CheckedRows?
    ) throws(StoreError) -> CheckedRows {
        if case .plain(let batch) = known, due.allSatisfy({ isIntact($0, of: batch) }) {
            return .plain(batch)
        }
        // Also after a failure: the damage may have been in what says where the buffers lie, and be mended by now.
        guard let batch = try? content.plainBatch(number).with(schema: file.schema),
            batch.rowCount == rowCount
        else { throw file.damage(in: "batch \(number)") }
        // Others go on with columns that they have checked, in the batch that takes the known one's place.
        let needed = known == nil ? due : due + checksums.indices
        if let column = needed.first(where: { !isIntact($0, of: batch) }) {
            throw damage(in: column)
        }
        update(content) { checked in
            checked.rows = .plain(batch)
            checked.blocks = []
        }
        return .plain(batch)
    }

    private func check(
        _ due: [Int], encodedBy encoding: EncodingIndex, of content: TableFileContent,
        known: CheckedRows?
    ) throws(StoreError) -> CheckedRows {
        var columns: [EncodedColumn] = []
        for position in due {
            guard let found = try? encoding.column(position, ofBatch: number, .checksums),
                found.rowCount == rowCount
            else { throw damage(in: position) }
            columns.append(found.column)
        }
        func adding(to known: CheckedRows?) -> CheckedRows {
            var rows = CheckedRows.EncodedRows(
                schema: file.schema, rowCount: rowCount, columns: checksums.map { _ in nil },
                file: file, batch: number)
            if case .encoded(let known) = known { rows = known }
            for (position, column) in zip(due, columns) { rows.columns[position] = column }
            return .encoded(rows)
        }
        var result: CheckedRows?
        update(content) { checked in
            checked.rows = adding(to: checked.rows)
            result = checked.rows
        }
        return result ?? adding(to: known)
    }

    /// Throws `damaged` unless every value of an encoded batch is valid, and decodes to the bytes that the file's name stands for.
    func verify(encodedBy encoding: EncodingIndex) throws(StoreError) {
        for position in checksums.indices {
            guard let found = try? encoding.column(position, ofBatch: number, .values),
                found.rowCount == rowCount, let array = try? found.column.array(0..<rowCount),
                array.checksum == checksums[position],
                (try? ArrowRecordBatch(schema: file.schema.select([position]), columns: [array]))
                    != nil
            else { throw damage(in: position) }
        }
    }

    /// Reports a damaged column. Later lookups verify all of it again, and so fail as scans do.
    func damage(in column: Int) -> StoreError {
        checked.withLock { if !$0.blocks.isEmpty { $0.blocks[column] = nil } }
        return file.damage(in: "column \"\(file.schema.fields[column].name)\" of batch \(number)")
    }

    private func isIntact(_ column: Int, of batch: ArrowRecordBatch) -> Bool {
        let array = batch.columns[column]
        return array.checksum == checksums[column] && array.hasTrueNullCounts
    }
}

extension ArrowArray {
    /// Of everything that the values lie in.
    var checksum: UInt32 {
        var sum: UInt32 = 0
        combine(into: &sum)
        return sum
    }

    private func combine(into sum: inout UInt32) {
        for buffer in buffers + viewedBuffers {
            sum = buffer.withUnsafeBytes { CRC32C.checksum($0, continuing: sum) }
        }
        for child in children { child.combine(into: &sum) }
    }
}
