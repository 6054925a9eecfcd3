package import Foundation
import MarbleArrow
package import MarbleRaft
package import NIOCore

/// A committed log entry in an archive.
package struct ArchivedEntry: Sendable, Equatable {
    package var index: RaftIndex
    package var term: RaftTerm
    /// When the entry was known to be committed, by the clock of the machine that wrote the archive.
    package var time: Date
    /// When it was last known to be uncommitted, by the same clock.
    package var earliestTime: Date
    /// False for Raft's own entries, which the database does not apply.
    package var isCommand: Bool
    package var payload: ByteBuffer

    private static let schema = ArrowSchema([
        ArrowField("index", .uint64, nullable: false),
        ArrowField("term", .uint64, nullable: false),
        ArrowField("time", .timestamp(.millisecond, timezone: "UTC"), nullable: false),
        ArrowField("earliest_time", .timestamp(.millisecond, timezone: "UTC"), nullable: false),
        ArrowField("is_command", .bool, nullable: false),
        ArrowField("payload", .largeBinary, nullable: false),
    ])

    /// Encodes entries as an Arrow IPC file.
    static func file(of entries: [ArchivedEntry]) throws -> [UInt8] {
        var builder = ArrowRecordBatchBuilder(schema: schema, expectedRowCount: entries.count)
        let columns = builder.columns
        for entry in entries {
            columns[0].append(entry.index)
            columns[1].append(entry.term)
            columns[2].append(entry.time.milliseconds)
            columns[3].append(entry.earliestTime.milliseconds)
            columns[4].append(entry.isCommand)
            entry.payload.withUnsafeReadableBytes { columns[5].append(bytes: $0) }
        }
        var writer = ArrowFileWriter(schema: schema, compression: .zstd)
        try writer.write(builder.makeBatch())
        writer.finish()
        return writer.takeBytes().withUnsafeBytes { Array($0) }
    }

    /// Decodes the result of `file(of:)`.
    static func entries(ofFile bytes: [UInt8]) throws(ArrowError) -> [ArchivedEntry] {
        let reader = try ArrowFileReader(ArrowBuffer(bytes))
        guard reader.schema.hasSameTypes(as: schema) else {
            throw ArrowError(.malformed, "the file does not have the columns of a log segment")
        }
        return try reader.batches().flatMap { batch in
            (0..<batch.rowCount).map { row in
                ArchivedEntry(
                    index: batch.columns[0].uint64(at: row), term: batch.columns[1].uint64(at: row),
                    time: Date(milliseconds: batch.columns[2].int64(at: row)),
                    earliestTime: Date(milliseconds: batch.columns[3].int64(at: row)),
                    isCommand: batch.columns[4].bool(at: row),
                    payload: batch.columns[5].withBytes(at: row) { ByteBuffer(bytes: $0) })
            }
        }
    }
}

extension Date {
    var milliseconds: Int64 { Int64((timeIntervalSince1970 * 1000).rounded(.down)) }

    init(milliseconds: Int64) {
        self.init(timeIntervalSince1970: Double(milliseconds) / 1000)
    }
}
