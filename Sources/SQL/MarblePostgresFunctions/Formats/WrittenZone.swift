internal import MarblePostgresValues

/// A time zone as PostgreSQL interprets its name. DuckDB would take `PST` for a region, and invert the sign of `UTC+3`.
enum WrittenZone {
    case region(String)
    /// It has the seconds east of UTC.
    case offset(Int64)

    private static let minutesEast: [Int64: String] = [
        -600: "hst", -540: "akst", -480: "pst akdt", -420: "mst pdt", -360: "cst mdt",
        -300: "est cdt", -240: "ast edt", -210: "nst", -180: "adt brt", -150: "ndt",
        0: "utc uct ut gmt z zulu wet", 60: "cet met bst wat", 120: "cest mest eet sast ist",
        180: "eest eat", 300: "pkt", 420: "ict", 480: "hkt awst pht", 540: "jst kst",
        570: "acst", 600: "aest", 630: "acdt", 660: "aedt", 720: "nzst", 780: "nzdt",
    ]
    private static let abbreviations: [String: Int64] = Dictionary(
        uniqueKeysWithValues: minutesEast.flatMap { minutes, names in
            names.split(separator: " ").map { (String($0), 60 * minutes) }
        })
    /// Any other name of fewer than five letters is an abbreviation.
    private static let shortRegions: Set<String> = [
        "cuba", "eire", "gb", "iran", "nz", "prc", "roc", "rok",
    ]
    private static let ruleRegions: Set<String> = ["est5edt", "cst6cdt", "mst7mdt", "pst8pdt"]

    init(_ name: String) throws {
        let lowercase: String = name.lowercased()
        let bytes: [UInt8] = Array(lowercase.utf8)
        if let seconds = Self.abbreviations[lowercase] {
            self = .offset(seconds)
        } else if bytes.contains(0x2F) || bytes.count > 4 && !bytes.contains(where: \.isNumeral)
            || Self.shortRegions.contains(lowercase) || Self.ruleRegions.contains(lowercase)
        {
            self = .region(name)
        } else if let seconds = try? bytes.read(Self.secondsWest) {
            self = .offset(-seconds)
        } else {
            throw FunctionError(
                "time zone \"\(name.prefix(100))\" not recognized; use a name such as Europe/Berlin"
            )
        }
    }

    /// Reads POSIX's notation, such as `UTC+3` or `-05:30`.
    private static func secondsWest(_ bytes: UnsafeRawBufferPointer) throws(ValueFlaw) -> Int64 {
        var reader = ValueReader(bytes)
        _ = reader.text(while: \.isAlphabetic)
        let sign: Int64 = reader.sign()
        var seconds: Int64 = try reader.field(0...167) * 3600
        if reader.skip(":") { seconds += try reader.field(0...59) * 60 }
        if reader.skip(":") { seconds += try reader.field(0...59) }
        guard reader.isAtEnd else { throw .malformed }
        return sign * seconds
    }
}

extension UInt8 {
    var isNumeral: Bool { self &- 0x30 < 10 }
    var isAlphabetic: Bool { (self | 0x20) &- 0x61 < 26 }
}
