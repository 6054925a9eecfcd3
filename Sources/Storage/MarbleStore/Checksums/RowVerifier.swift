import MarbleArrow

/// Verifies the rows that one lookup reads from some columns of a file's batch. No result outlasts the lookup.
///
/// After many rows, it verifies a whole column instead, so a lookup never spends much more on checksums than a scan does.
struct RowVerifier {
    private let batch: FileBatch
    /// The columns that this lookup has not verified as a whole.
    private var columns: [ColumnChecksums]
    private var rangeCount: Int = 0

    init(_ columns: [ColumnChecksums], of batch: FileBatch) {
        self.columns = columns
        self.batch = batch
    }

    var hasVerifiedAll: Bool { columns.isEmpty }

    /// Verifies the columns for which that is faster than verifying so many ranges.
    mutating func expect(rangeCount: Int) throws(StoreError) {
        for number in columns.indices.reversed()
        where columns[number].breakEvenRowCount < rangeCount {
            do throws(ArrowError) { try columns[number].verifyAll() } catch {
                throw batch.damage(in: columns[number].position)
            }
            columns.remove(at: number)
        }
    }

    /// Verifies all rows of a lookup that knows them in advance.
    func verify(all ranges: [Range<Int>]) throws(StoreError) {
        for column in columns {
            do throws(ArrowError) { try column.verify(ranges) } catch {
                throw batch.damage(in: column.position)
            }
        }
    }

    /// Throws `damaged` unless the rows are as they were written.
    mutating func verify(_ rows: Range<Int>) throws(StoreError) {
        if columns.isEmpty || rows.isEmpty { return }
        rangeCount += 1
        try expect(rangeCount: rangeCount)
        for column in columns {
            do throws(ArrowError) { try column.verify(rows) } catch {
                throw batch.damage(in: column.position)
            }
        }
    }
}
