import MarbleArrow
import MarbleStore

/// Estimates the stored values that the merges of a stream preserve. Finding them exactly would cost as much as the merge.
struct MergeEstimate: Sendable {
    /// Measuring visits each chunk of the table, so small batches share a measurement.
    private static let measuredRowCountMax: Int = 256

    private var layout: BatchLayout = .allColumns
    /// The preserved columns of `layout`: the size of those with a fixed width, and whether there are others.
    private var fixedByteCount: Int = 0
    private var hasVariableWidth: Bool = false
    private var meanRowByteCount: Int = 0
    /// How many more rows the last measurement applies to.
    private var measuredRowCount: Int = 0

    /// The result doesn't exceed the size above which replicas refuse the merge.
    ///
    /// - Parameter measure: returns the mean size of the table's rows.
    mutating func byteCount(
        ofRows rowCount: Int, layout: BatchLayout, in schema: ArrowSchema, measure: () -> Int
    ) -> Int {
        guard case .someColumns(let given, let initial) = layout else { return 0 }
        if layout != self.layout {
            let replaced: Set<Int> = Set(given).subtracting(initial)
            let widths: [Int?] = schema.fields.indices.filter { !replaced.contains($0) }.map {
                schema.fields[$0].type.fixedValueByteCount
            }
            self.layout = layout
            fixedByteCount = widths.reduce(0) { $0 + ($1 ?? 0) }
            hasVariableWidth = widths.contains(nil)
        }
        var rowByteCount: Int = fixedByteCount
        if hasVariableWidth {
            if rowCount > measuredRowCount {
                (meanRowByteCount, measuredRowCount) = (measure(), Self.measuredRowCountMax)
            }
            measuredRowCount -= rowCount
            rowByteCount += meanRowByteCount
        }
        let (byteCount, overflows) = rowCount.multipliedReportingOverflow(by: rowByteCount)
        return min(overflows ? .max : byteCount, Table.batchByteCountMax)
    }
}
