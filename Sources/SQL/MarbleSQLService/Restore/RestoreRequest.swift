internal import MarbleQuery

/// Describes what the Arrow schema of a restored table or rollup can't express (`docs/formats/backup.md`).
package struct RestoreRequest: Codable, Sendable, Equatable {
    /// Describes a materialized view with frozen buckets or closed windows.
    struct Rollup: Codable, Sendable, Equatable {
        /// This is the part of `CREATE MATERIALIZED VIEW` that follows the name.
        var definition: String
        /// It is nil for UTC.
        var timeZone: String?
        /// These columns identify a row.
        var key: [String]
        /// The rollup lacked no change of the buckets that were frozen at this time.
        var frozenMicroseconds: Int64
        var followsWatermarks: Bool
        /// This is the number of rows in the stream of sessions. It is nil unless the rollup has session windows.
        var sessionCount: Int?
    }

    /// This option of `CommandStatementIngest` has the request as JSON.
    package static let optionName: String = "marble.restore"

    /// A message with this metadata precedes the stream of a rollup's sessions.
    package static let sessionsMarker: String = "sessions"

    var rowCount: Int
    var primaryKey: [String] = []
    var foreignKeys: [ForeignKey] = []
    /// This has the last used value of each identity, by the name of its column.
    var identities: [String: Int64] = [:]
    /// This has the last used value of each sequence that a default uses, by its stored name.
    var sequences: [String: Int64] = [:]
    var rollup: Rollup?
}

extension SequenceDefinition {
    /// Returns the last of the first `usedCount` values, or nil if there is none.
    func lastValue(ofFirst usedCount: UInt64) -> Int64? {
        guard flaw == nil, usedCount > 0 else { return nil }
        let end: UInt64 = min(usedCount, count)
        return values(end - 1..<end).first
    }
}
