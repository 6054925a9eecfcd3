/// Counts the words that tools write for a missing value.
///
/// They are null only in a column whose type can't hold them, as `NA` is also Namibia. `NaN` is a number.
struct NullMarkers: Sendable {
    private static let words: [String] = [
        "NA", "na", "N/A", "n/a", "N/a", "N.A.", "n.a.", "#N/A", "#NA", "<NA>", "NaT", "NULL",
        "Null", "null", "(null)", "None", "\\N", "?", ".", "..", "...", "-", "--", "---", "–", "—",
        "#NULL!", "#DIV/0!", "#VALUE!", "#NUM!", "#REF!",
    ]
    private static let codes: [UInt64] = words.map { $0.withBytes(code) }
    /// A bit for the low six bits of each word's first byte, which rules out most other values at once.
    private static let initials: UInt64 = words.reduce(0) { bits, word in
        bits | word.withBytes { UInt64(1) &<< UInt64($0[0]) }
    }

    /// By position in `words`.
    private var counts: [Int: Int] = [:]

    var count: Int { counts.values.reduce(0, +) }
    var isEmpty: Bool { counts.isEmpty }

    /// The markers that occur, and how often.
    var occurrences: [(text: String, count: Int)] {
        counts.sorted { $0.key < $1.key }.map { (Self.words[$0.key], $0.value) }
    }

    /// False, without any effect, if the value is not a marker.
    @inline(__always)
    mutating func add(_ bytes: Bytes) -> Bool {
        guard let position = Self.position(of: bytes) else { return false }
        counts[position, default: 0] += 1
        return true
    }

    mutating func merge(_ other: NullMarkers) { counts.merge(other.counts, uniquingKeysWith: +) }

    @inline(__always)
    static func contains(_ bytes: Bytes) -> Bool { position(of: bytes) != nil }

    @inline(__always)
    private static func position(of bytes: Bytes) -> Int? {
        guard bytes.count < 8, let first = bytes.first, (initials &>> UInt64(first)) & 1 == 1 else {
            return nil
        }
        return codes.firstIndex(of: code(bytes))
    }

    /// A distinct number for each text of up to seven bytes.
    private static func code(_ bytes: Bytes) -> UInt64 {
        bytes.reduce(1) { (code: UInt64, byte: UInt8) in code &<< 8 | UInt64(byte) }
    }
}
