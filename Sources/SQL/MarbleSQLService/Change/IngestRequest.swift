/// Rows that come for a table, which may have to be made.
package struct IngestRequest: Sendable, Equatable {
    package enum IfMissing: UInt64, Sendable { case unspecified, create, fail }
    package enum IfThere: UInt64, Sendable { case unspecified, fail, append, replace }

    package var table: String
    /// Its catalog and its schema, as far as they are given.
    package var qualifiers: [String]
    package var ifMissing = IfMissing.unspecified
    package var ifThere = IfThere.unspecified
    package var isTemporary: Bool
    package var transaction: String?
    /// This is set if the rows come from a backup.
    package var restore: RestoreRequest?

    package init(table: String, qualifiers: [String], isTemporary: Bool) {
        (self.table, self.qualifiers, self.isTemporary) = (table, qualifiers, isTemporary)
    }
}
