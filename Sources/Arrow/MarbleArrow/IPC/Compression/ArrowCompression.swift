internal import CMarbleZstd

/// The compression that a writer applies to the buffers of record batches (Message.fbs,
/// BodyCompression). Readers detect the codec from each message, and need no configuration.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowCompression: Sendable, Hashable {
    /// No compression. Buffers are read without a copy.
    case none
    /// LZ4 frames: fast, to about half of the size.
    case lz4
    /// Zstandard frames, which are smaller and slower than LZ4. Other Arrow writers use level 1. An
    /// unsupported level is clamped to the nearest supported one.
    case zstd(level: Int)

    /// Zstandard at level 1.
    public static let zstd = ArrowCompression.zstd(level: 1)

    /// The supported Zstandard levels. Negative levels are the fastest.
    public static var zstdLevels: ClosedRange<Int> {
        Int(ZSTD_minCLevel())...Int(ZSTD_maxCLevel())
    }

    /// The codec recorded in messages, or nil for no compression.
    public var codec: ArrowCompressionCodec? {
        switch self {
        case .none: nil
        case .lz4: .lz4Frame
        case .zstd: .zstd
        }
    }
}

/// The compression codec of a message's buffers (Message.fbs, CompressionType).
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ArrowCompressionCodec: UInt8, Sendable, Hashable, CustomStringConvertible {
    /// LZ4 in its frame format.
    case lz4Frame = 0
    /// Zstandard.
    case zstd = 1

    /// So many bytes at most can come out of one byte that goes in. An LZ4 sequence's length grows
    /// by 255 a byte; a Zstandard block takes 4 bytes at least and holds 128 KiB at most.
    var expansionMax: Int {
        switch self {
        case .lz4Frame: 255
        case .zstd: 32_768
        }
    }

    public var description: String {
        switch self {
        case .lz4Frame: "LZ4"
        case .zstd: "Zstandard"
        }
    }
}
