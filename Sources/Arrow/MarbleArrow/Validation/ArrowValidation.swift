/// The level of validation applied when a record batch is decoded.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowValidation: Sendable, Hashable {
    /// Validates the structure and all values, including every offset, UTF-8 and the null counts.
    /// Use this level for untrusted data.
    case full
    /// Validates counts, the bounds and sizes of all buffers, and every reference into list items,
    /// fields, dictionaries and view buffers. Skips string and binary offsets, UTF-8, and bitmaps
    /// whose null count is given.
    ///
    /// Use this level for data that was fully validated earlier and has been protected by a
    /// checksum since. No read ever leaves the buffers, but reading a string or binary value with
    /// an invalid offset traps.
    case structure
}

/// Limits on untrusted input.
public enum ArrowLimits {
    /// The maximum number of columns in a schema, including nested columns.
    public static let columnCountMax = 16_384
    /// The maximum nesting depth of a type. A list of integers has depth 2.
    public static let nestingDepthMax = 64
    /// The maximum number of rows in a record batch. Row counts are validated against the buffers,
    /// but a batch without columns could otherwise declare any number of rows.
    public static let rowCountMax = Int(Int32.max)
    /// The maximum size of a message's metadata in bytes.
    public static let metadataByteCountMax = 16 << 20
    /// The default maximum size of a decompressed message body in bytes.
    public static let uncompressedByteCountMax = 1 << 30
}
