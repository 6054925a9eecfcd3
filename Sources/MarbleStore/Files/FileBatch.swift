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
        let bytes: ArrowBuffer
        let schema: ArrowSchema
        let round: CheckRound
        /// Called when the file is found to be damaged.
        let markDamaged: @Sendable () -> Void

        init(
            name: String, keyPrefixes: ClosedRange<UInt64>?, bytes: ArrowBuffer,
            schema: ArrowSchema, round: CheckRound, markDamaged: @escaping @Sendable () -> Void
        ) {
            self.name = name
            self.keyPrefixes = keyPrefixes
            self.bytes = bytes
            self.schema = schema
            self.round = round
            self.markDamaged = markDamaged
        }

        /// Has the file fetched anew, and says which part of it is the reason.
        func damage(in part: String) -> StoreError {
            markDamaged()
            return StoreError(
                .damaged,
                """
                \(part) in the table file \(name) is damaged; this node fetches the file \
                from another node, if the cluster has one
                """)
        }
    }

    private struct Checked {
        /// nil before the first check.
        var batch: ArrowRecordBatch?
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
        file: File, number: Int, rowCount: Int, checksums: [UInt32],
        statistics: [ColumnStatistics?]
    ) {
        self.statistics = statistics
        self.file = file
        self.number = number
        self.rowCount = rowCount
        self.checksums = checksums
        checked = Mutex(Checked(rounds: [UInt32](repeating: 0, count: checksums.count)))
    }

    /// The rows, for whoever has checked the columns that it reads.
    var batch: ArrowRecordBatch {
        guard let batch = checked.withLock({ $0.batch }) else {
            preconditionFailure("batch \(number) of \(file.name) is read without a check")
        }
        return batch
    }

    /// Throws `damaged` if a column isn't as it was written.
    ///
    /// - Parameters:
    ///   - columns: positions in the schema; nil for all.
    ///   - oncePerRound: leaves out what was checked in this round: for whoever reads single rows, which take far less
    ///     time than their batch's checksums.
    func check(columns: [Int]?, oncePerRound: Bool) throws(StoreError) {
        let round = file.round.current
        let (known, due) = checked.withLock { checked in
            let wanted = columns ?? Array(checksums.indices)
            return (checked.batch, wanted.filter { !oncePerRound || checked.rounds[$0] != round })
        }
        if known != nil, due.isEmpty { return }
        if let known, due.allSatisfy({ isIntact($0, of: known) }) {
            return checked.withLock { for column in due { $0.rounds[column] = round } }
        }
        checked.withLock { for column in due { $0.rounds[column] = 0 } }
        // Also after a failure: the damage may have been in what says where the buffers lie, and be mended by now.
        let batch = try decode()
        // Others go on with columns that they have checked, in the batch that takes the known one's place.
        let needed = known == nil ? due : due + checksums.indices
        if let column = needed.first(where: { !isIntact($0, of: batch) }) {
            throw file.damage(
                in: "column \"\(file.schema.fields[column].name)\" of batch \(number)")
        }
        checked.withLock { checked in
            checked.batch = batch
            for column in needed { checked.rounds[column] = round }
        }
    }

    private func decode() throws(StoreError) -> ArrowRecordBatch {
        guard let reader = try? ArrowFileReader(file.bytes, validation: .structure),
            number < reader.batchCount,
            let batch = try? reader.batch(at: number).with(schema: file.schema),
            batch.rowCount == rowCount
        else { throw file.damage(in: "batch \(number)") }
        return batch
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
