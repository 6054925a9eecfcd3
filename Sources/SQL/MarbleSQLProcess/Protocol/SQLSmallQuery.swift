internal import Foundation
package import MarbleArrow
internal import MarbleArrowNIO
internal import NIOCore

/// A query that is sent together with the rows of its only table. The SQL process answers with no message if it declines.
package struct SQLSmallQuery: Codable, Sendable {
    /// The query's text before and after the table's name.
    let head: String
    let tail: String
    /// The table's name, and the last entry that its rows include, for the `SQLSummary`.
    let table: String
    let index: UInt64
    /// An Arrow stream with one batch.
    let rows: Data

    package init(head: String, tail: String, table: String, rows: ArrowRecordBatch, index: UInt64)
        throws(ArrowError)
    {
        (self.head, self.tail, self.table, self.index) = (head, tail, table, index)
        self.rows = try rows.stream().withUnsafeReadableBytes { Data($0) }
    }

    /// The query with another item of `FROM`.
    func text(reading relation: String) -> String { "\(head) \(relation) \(tail)" }
}
