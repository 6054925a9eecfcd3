/// The bytes of a snapshot's chunks, as `docs/formats/snapshot.md` describes them.
///
/// A snapshot is a sequence of records; a record fills one chunk, or, where it is longer than a chunk
/// may be, several.
enum SnapshotFormat {
    /// What a record says.
    enum Record: UInt8 {
        case header = 1
        case table = 2
        case rows = 3
        case sessions = 4
        case end = 5
        case refusedStreams = 6
        case stagedBatch = 7
        case runs = 8
        /// Precedes the record of a partitioned table.
        case partitioning = 9
        /// Follows the header of a distributed database.
        case layout = 10
        /// Begins the section of one table's shard.
        case shard = 11
        /// Follows the last section.
        case shardsEnd = 12
        /// Precedes the other records of a table whose schema's options are in effect.
        case options = 13
        /// The state of a table's durable change feed.
        case journal = 14
        /// Follows the options of a table whose columns have changed without a rewrite.
        case columnHistory = 17
        /// Follows the options of a table whose schema's constraints and indexes are in effect.
        case constraints = 20
        /// A schema, view, type or session's lease.
        case object = 18
        /// Follows the options and constraints of a table whose schema's version column is in effect.
        case versions = 21
        case position = 22
        /// Follows the sessions, with a part of the `ImportLedger`.
        case imports = 27
        /// Follows the journals, with a `JournalTail`.
        case journalTail = 28
        /// Follows the tails, with a `ChangeHold`.
        case hold = 29
        /// Follows the sessions, with their `SessionTargets`.
        case sessionTargets = 30
        /// Follows the holds, with one of the `ExpiryHorizons`.
        case horizon = 31
        /// Follows the partitioning of a table that has a `RowHash`.
        case rowHash = 32
        /// Follows the versions of a table whose schema's options of a watermark are in effect.
        case watermarkOptions = 33
        /// Follows the horizons, with a `Watermark`.
        case watermark = 34
    }

    static let magic: UInt64 = 0x4244_454C_4252_414D  // "MARBLEDB"
    /// Of a snapshot that holds all rows.
    static let version: UInt32 = 1
    /// Of one that names the tables' files.
    static let filesVersion: UInt32 = 2
    /// Added to either version if the snapshot has a partitioned table.
    static let partitionsIncrement: UInt32 = 2
    /// Added instead if the database is distributed.
    static let layoutIncrement: UInt32 = 4
    /// Added to any of these if a table uses a part of `RaftFeatures.streamTables`.
    static let streamIncrement: UInt32 = 6
    /// Added to any of these if the snapshot uses a part of `RaftFeatures.sqlObjects`.
    static let objectsIncrement: UInt32 = 12
    /// Added to any of these if the snapshot has positions or version columns.
    static let positionsIncrement: UInt32 = 24
    /// Added to any of these if the layout has a `MemtableScale`.
    static let scaleIncrement: UInt32 = 48
    /// Added to any of these if the snapshot has an `ImportLedger`.
    static let importsIncrement: UInt32 = 96
    /// Added to any of these if the snapshot has a `JournalTail`.
    static let tailsIncrement: UInt32 = 192
    /// Added to any of these if the snapshot has a `ChangeHold`.
    static let holdsIncrement: UInt32 = 384
    /// Added to any of these if the snapshot has `SessionTargets`.
    static let targetsIncrement: UInt32 = 768
    /// Added to any of these if a hold has a declared kind, or was overtaken by expiry, or if a table has a horizon.
    static let holdKindsIncrement: UInt32 = 1536
    /// Added to any of these if a table has a `RowHash`.
    static let rowHashIncrement: UInt32 = 3072
    /// Added to any of these if a table has had a watermark.
    static let watermarkIncrement: UInt32 = 6144
    /// Every chunk begins with so many bytes: the record's kind, whether the next chunk goes on with it
    /// (0 or 1), and zeroes.
    static let chunkPrefixByteCount = 8
    /// How many bytes a chunk has at most.
    static let chunkByteCountMax = 4 << 20
    /// How many bytes a record may have that was put together of several chunks.
    static let recordByteCountMax = 1 << 30
    /// A record of sessions or imports is ended once it has so many bytes.
    static let sessionsByteCount = 1 << 20
}
