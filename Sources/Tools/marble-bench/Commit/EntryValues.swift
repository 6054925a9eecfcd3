import MarbleEnvironment

/// The values that commit loads write in rotation: incompressible, and the same in every run.
///
/// Benchmarks/peers/etcd/load.go generates the same bytes.
enum EntryValues {
    /// A value recurs only after more bytes than the window of LZ4, or of Zstandard at its usual levels.
    private static let totalByteCount = 8 << 20
    private static let countMax = 8192

    static func generate(byteCount: Int) -> [[UInt8]] {
        var random = SplitMix64(seed: 1)
        let count = min(max(totalByteCount / max(byteCount, 1), 1), countMax)
        return (0..<count).map { _ in
            let words = stride(from: 0, to: byteCount, by: 8).map { _ in random.next().littleEndian
            }
            return words.withUnsafeBytes { Array($0.prefix(byteCount)) }
        }
    }
}
