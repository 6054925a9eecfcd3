/// An inner or left join. The raw values of the coding keys in this file are the stored format.
struct Join: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case left = "left"
        case right = "right"
        case isOuter = "isOuter"
        case keys = "keys"
        case conditions = "conditions"
        case leftBounds = "leftBounds"
        case rightBounds = "rightBounds"
        case counts = "counts"
        case leftKeyMap = "leftKeyMap"
        case rightKeyMap = "rightKeyMap"
        case asOf = "asOf"
        case threshold = "threshold"
    }

    struct Key: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case left = "left"
            case right = "right"
            case matchesNulls = "matchesNulls"
        }

        var left: Column
        var right: Column
        var matchesNulls: Bool
    }

    var left: Node
    var right: Node
    /// Whether left rows without a match are kept.
    var isOuter: Bool
    /// Other joins give a left row a different match when it loses one.
    var isPlain: Bool { !isOuter && asOf == nil && threshold == nil }
    var keys: [Key]
    /// Beyond the keys.
    var conditions: [String] = []
    /// The left rows that can match a right row.
    var leftBounds: Bounds?
    /// The right rows that can match a left row.
    var rightBounds: Bounds?
    /// For a left join: the aggregate that counts the right rows by key, and so shows when a left row gains or loses all matches.
    var counts: Node?
    /// An aggregate by the left side's only key, and by the column from which that is computed. An index of that column finds the rows.
    var leftKeyMap: Node?
    /// The same for the right side.
    var rightKeyMap: Node?
    var asOf: AsOf?
    var threshold: Threshold?

    /// If it filters all rows by the same threshold: the range of those that pass.
    var passedBounds: Bounds? {
        threshold != nil && threshold?.result == nil && keys.isEmpty ? leftBounds : nil
    }

    /// Whether it only passes on the failure of a `DeferredThreshold`.
    var checksThreshold: Bool { threshold?.result?.sql.isColumn == true }

    var requiresVersion2: Bool {
        counts ?? leftKeyMap ?? rightKeyMap != nil || asOf != nil || threshold != nil
    }
}

/// An inclusive range of a column, as expressions of other rows. A bound that is missing or evaluates to null is no limit.
struct Bounds: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case low = "low"
        case high = "high"
    }

    var column: Column
    var low: String?
    var high: String?

    var isNarrow: Bool { low != nil && high != nil }

    /// The range is empty if one of them is null.
    var operands: [Column] { [low, high].flatMap { $0?.columns ?? [] }.distinct }
}

/// Makes a join match only the nearest right row. The right input is an arrangement in which that row precedes the left value.
struct AsOf: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case left = "left"
        case sign = "sign"
        case right = "right"
    }

    var left: Column
    var sign: Comparison.Sign
    var right: Column
}

/// Marks an inner join that compares each left row with exactly one right row, and returns no right column.
///
/// The `leftBounds` are columns of that row. When they move, only the rows that they pass can change.
struct Threshold: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case result = "result"
    }

    /// The comparison as a further column; nil if it is the join's condition.
    var result: Definition?
}
