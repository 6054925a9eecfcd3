import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Synchronization

/// Counts up when what was read from disks is to be checked anew, as they can damage it at any time.
final class CheckRound: Sendable {
    private let number = Atomic<UInt32>(1)

    var current: UInt32 { number.load(ordering: .relaxed) }

    func begin() { number.add(1, ordering: .relaxed) }
}

/// Where the rows of a chunk lie: a batch of a table's file. Nothing of it is read before it is used, so that opening a
/// file takes no longer for its rows; its columns are checked before each use.
final class FileBatch: Sendable {
    /// What all batches of a file share.
    final class File: Sendable {
        let name: String
        /// The range of the keys' first eight bytes; nil without a key.
        let keyPrefixes: ClosedRange<UInt64>?
        let schema: ArrowSchema
        let round: CheckRound
        private let damaged: DamagedFiles?
        /// Called when the file is found to be damaged.
        let markDamaged: @Sendable () -> Void

        init(
            name: String, keyPrefixes: ClosedRange<UInt64>?,
            schema: ArrowSchema, round: CheckRound, damaged: DamagedFiles?,
            markDamaged: @escaping @Sendable () -> Void
        ) {
            self.name = name
            self.keyPrefixes = keyPrefixes
            self.schema = schema
            self.round = round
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
        /// The round in which each column was checked last; 0 before the first time.
        var rounds: [UInt32]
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
        checked = Mutex(Checked(content: content, rounds: checksums.map { _ in 0 }))
    }

    var isEncoded: Bool { checked.withLock { $0.content.encoding != nil } }

    /// The distinct values of a column in the whole file; nil if it has no intact dictionary.
    func dictionary(of column: Int) -> ArrowArray? {
        try? checked.withLock { $0.content.encoding }?.dictionary(of: column, .checksums)
    }

    /// Reads from another copy of the file from now on.
    func replace(_ content: TableFileContent) {
        checked.withLock { $0 = Checked(content: content, rounds: checksums.map { _ in 0 }) }
    }

    /// Returns the rows. Throws `damaged` if a column isn't as it was written.
    ///
    /// - Parameters:
    ///   - columns: positions in the schema; nil for all.
    ///   - oncePerRound: leaves out what was checked in this round: for whoever reads single rows, which take far less
    ///     time than their batch's checksums.
    func check(columns: [Int]?, oncePerRound: Bool) throws(StoreError) -> CheckedRows {
        let round = file.round.current
        let (content, known, due) = checked.withLock { checked in
            let wanted = columns ?? Array(checksums.indices)
            let due = wanted.filter { !oncePerRound || checked.rounds[$0] != round }
            return (checked.content, checked.rows, due)
        }
        if let known, due.isEmpty { return known }
        do throws(StoreError) {
            guard let encoding = content.encoding else {
                return try checkPlain(due, of: content, known: known, round: round)
            }
            return try check(due, encodedBy: encoding, of: content, known: known, round: round)
        } catch {
            update(content) { for column in due { $0.rounds[column] = 0 } }
            throw error
        }
    }

    /// Changes the state, unless the file has been replaced during a check.
    private func update(_ content: TableFileContent, _ change: (inout Checked) -> Void) {
        checked.withLock { if $0.content === content { change(&$0) } }
    }

    private func checkPlain(
        _ due: [Int], of content: TableFileContent, known: CheckedRows?, round: UInt32
    ) throws(StoreError) -> CheckedRows {
        if case .plain(let batch) = known, due.allSatisfy({ isIntact($0, of: batch) }) {
            update(content) { for column in due { $0.rounds[column] = round } }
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
            for column in needed { checked.rounds[column] = round }
        }
        return .plain(batch)
    }

    private func check(
        _ due: [Int], encodedBy encoding: EncodingIndex, of content: TableFileContent,
        known: CheckedRows?, round: UInt32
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
            for column in due { checked.rounds[column] = round }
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

    private func damage(in column: Int) -> StoreError {
        file.damage(in: "column \"\(file.schema.fields[column].name)\" of batch \(number)")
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
