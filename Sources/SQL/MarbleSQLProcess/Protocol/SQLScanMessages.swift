package import Foundation

// What the SQL process requests from its node about the tables of a state.

/// What all rows meet that a scan needs.
package struct SQLRowSelection: Codable, Sendable {
    /// In the syntax of `where`.
    package var condition: String?
    package var parameters: [String] = []
    /// An Arrow stream with the columns of the primary key.
    package var keys: Data?
    /// Whether the scan must return only rows that meet the condition. Otherwise the node may pass over it.
    package var isExact: Bool = false

    package init(condition: String? = nil, parameters: [String] = []) {
        (self.condition, self.parameters) = (condition, parameters)
    }
}

/// Some shards of a table.
package struct SQLShards: Codable, Sendable {
    /// One bit for each.
    package var shards: UInt64
    package var shardCount: Int

    package init(shards: UInt64, shardCount: Int) {
        (self.shards, self.shardCount) = (shards, shardCount)
    }
}

/// A query on one table that each holder of remote shards runs on its rows.
package struct SQLHolderQuery: Codable, Sendable {
    package var sql: String
    /// Of the SQL process that wrote the query. Any other refuses it.
    var version: String
    /// Whether it returns partial aggregates instead of the scan's columns. The stream then ends with the `SQLShards` that they
    /// don't cover as its metadata, unless they cover none.
    package var isPartials: Bool
    /// The node sets these for the holders.
    package var timeZone: String?
    package var isExact: Bool = false
    /// Whether it is a part of a refresh. Earlier releases omit it.
    package var isRefresh: Bool?
}

/// Rows of a table of a state: the ticket of the node's `do_get`.
package struct SQLScanRequest: Codable, Sendable {
    package var state: UInt64
    package var table: String
    package var columns: [String]
    package var selection: SQLRowSelection
    /// Whether to read the rows that are on other nodes, instead of the node's own.
    package var isRemote = false
    /// Whether to read all rows as `SQLNumberedRows`.
    package var isNumbered = false
    /// Any of the node's own rows of this number suffice.
    package var limit: Int?
    /// Whether the scan ends so soon that its first rows can wait for the others.
    package var isShort: Bool = false
    /// For remote rows; nil for all remote shards.
    package var shards: SQLShards?
    package var holderQuery: SQLHolderQuery?
}

/// Requests a `SQLColumnBounds` or null for each column of a scan, over the node's own rows.
package struct SQLBoundsRequest: Codable, Sendable {
    package static let action: String = "bounds"

    package var scan: SQLScanRequest
    /// Whether the bounds must be values of the column.
    package var isExact: Bool
}

/// The range of the integers that represent a column's values. For strings, it is the range of their first bytes.
package struct SQLColumnBounds: Codable, Sendable {
    /// Nil if all values are null.
    var minimum: Int128?
    var maximum: Int128?
    var hasNulls: Bool
    /// For strings: the size of the longest, and an estimate of how many differ, or 0.
    package var lengthMax: Int?
    package var distinctCount: Int?

    package init(minimum: Int128?, maximum: Int128?, hasNulls: Bool) {
        (self.minimum, self.maximum, self.hasNulls) = (minimum, maximum, hasNulls)
    }
}

/// Requests a value of a scan's only column that `rank` of the node's selected rows reach. The result is a list with an Arrow
/// stream of that value, or empty.
package struct SQLThresholdRequest: Codable, Sendable {
    package static let action: String = "threshold"

    package var scan: SQLScanRequest
    package var rank: Int
    package var isDescending: Bool
}

/// Rows of a table that lie in one of its files: the SQL process reads them there, as both are on one machine. In the metadata of
/// a message without a batch.
package struct SQLStoredRows: Codable, Sendable {
    /// Has the node verify the file at a path that can't be opened. It fails if the node finds the file damaged too.
    package static let verifyAction: String = "verify_file"

    package var path: String
    /// The positions of the stream's columns in the file, where they may have other names.
    package var columns: [Int]
    /// For each stretch of consecutive rows: the number of its batch in the file, its first row and its length. Coding an object for
    /// each would take longer than DuckDB needs for its rows.
    private var numbers: [UInt32] = []

    package init(path: String, columns: [Int]) {
        self.path = path
        self.columns = columns
    }

    package var stretchCount: Int { numbers.count / 3 }

    var stretches: [(batch: Int, rows: Range<Int>)] {
        (0..<stretchCount).map { number in
            let first: Int = Int(numbers[3 * number + 1])
            return (Int(numbers[3 * number]), first..<first + Int(numbers[3 * number + 2]))
        }
    }

    package mutating func append(batch: Int, row: Int, rowCount: Int) {
        numbers += [UInt32(batch), UInt32(row), UInt32(rowCount)]
    }
}
