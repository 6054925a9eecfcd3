package import MarbleArrow
import MarbleQuery
import Synchronization

/// The value that an added column has in the rows that were written before it existed. All chunks share one array of it.
package final class ColumnFill: Sendable {
    /// One row.
    package let value: ArrowArray
    /// The size of the value in a chunk.
    package let byteCount: Int
    private let valueStatistics: ColumnStatistics
    private let repeated: Mutex<ArrowArray>

    /// Limits the shared array to 1.5 GiB for a batch of a file.
    package static let byteCountMax: Int = 24 << 10

    /// - Parameter value: an array with one row; nil for a null.
    /// - Throws: `unsupportedType` if the value can't be repeated for every row of a batch.
    init(_ value: ArrowArray?, for field: ArrowField) throws(ArrowError) {
        var budget: Int = 2 * Self.byteCountMax
        let value: ArrowArray =
            if let value { value } else {
                try ArrowConversion.nulls(
                    1, of: field.type, name: field.name, byteCountMax: &budget)
            }
        guard value.byteCount <= Self.byteCountMax, !Self.hasRuns(field.type) else {
            throw ArrowError(
                .unsupportedType,
                "column \"\(field.name)\" is run-end encoded, or takes more than \(Self.byteCountMax) bytes in each existing row"
            )
        }
        self.value = value
        byteCount = value.byteCount
        valueStatistics = ColumnStatistics(of: value)
        repeated = Mutex(value)
    }

    /// Run ends may be too narrow for the rows of a batch.
    private static func hasRuns(_ type: ArrowType) -> Bool {
        if case .runEndEncoded = type { return true }
        return type.children.contains { hasRuns($0.type) }
    }

    /// A slice of the shared array.
    func shared(rowCount: Int) throws(ArrowError) -> ArrowArray {
        try repeated.withLock { (repeated) throws(ArrowError) in
            if repeated.length < rowCount {
                repeated = try copies(rowCount: max(rowCount, min(2 * repeated.length, 65536)))
            }
            return repeated.slice(offset: 0, length: rowCount)
        }
    }

    /// A new array, whose size doesn't depend on what this node has read before.
    func copies(rowCount: Int) throws(ArrowError) -> ArrowArray {
        try value.take(rows: repeatElement(0, count: rowCount))
    }

    func statistics(rowCount: Int) -> ColumnStatistics {
        var statistics: ColumnStatistics = valueStatistics
        statistics.rowCount = rowCount
        statistics.nullCount *= rowCount
        return statistics
    }
}
