/// A stored value of each group. The raw values in this file are the stored format.
struct AggregateState: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case call = "call"
        case merge = "merge"
        case extreme = "extreme"
        case reserve = "reserve"
        case range = "range"
    }

    /// How a stored value follows new and removed rows.
    enum Merge: String, Codable, Sendable {
        case exactSum = "exactSum"
        /// An exact sum of distinct powers of two: the ranks in a register of a sketch.
        case bitSet = "bitSet"
        /// Subtracting would keep rounding errors and NaN, so a removal recomputes the group.
        case floatSum = "floatSum"
        /// A `FloatSum`, which replaces `floatSum` in version 2.
        case unroundedSum = "unroundedSum"
        /// Removing the extreme recomputes the group, unless a reserve has the next one.
        case min = "min", max = "max"
        /// The value at the extreme in the state `extreme`.
        case argMin = "arg_min", argMax = "arg_max"
        /// The `Reserve` of another state.
        case reserve = "reserve"
        /// A `QuantileSketch`.
        case quantiles = "quantiles"
    }

    /// A time or a number in the input whose order, best first, is also that of a reserve.
    struct Range: Codable, Sendable {
        private enum CodingKeys: String, CodingKey {
            case column = "column"
            case isDescending = "isDescending"
            case hasNullsFirst = "hasNullsFirst"
        }

        var column: Column
        var isDescending: Bool
        var hasNullsFirst: Bool
    }

    var column: Column
    var call: String
    /// Nil if every change recomputes the group.
    var merge: Merge?
    var extreme: Column?
    /// The state that has the successors of this one, and of its `extreme`.
    var reserve: Column?
    /// For a reserve: where a refill finds the next values.
    var range: Range?

    /// The other states without which it can't be maintained.
    var dependencies: [Column] { [extreme, reserve].compactMap(\.self) }
    /// The columns of the input that it reads.
    var inputs: [Column] { call.columns + [range?.column].compactMap(\.self) }
    var requiresVersion2: Bool {
        merge == .unroundedSum || merge == .reserve || merge == .bitSet
    }

    /// What a group must lose to be read again; nil if merging always suffices.
    var loss: String? {
        switch merge {
        case .exactSum, .bitSet, .unroundedSum, .reserve, .quantiles, nil: nil
        case .floatSum: "a term of a floating-point sum"
        case .min, .max, .argMin, .argMax:
            reserve == nil ? "its minimum or maximum" : "all its stored lowest or highest values"
        }
    }
}

extension [AggregateState] {
    /// Whether every change recomputes its group.
    var areRecomputed: Bool { contains { $0.merge == nil } }
    /// Whether a refresh can need the other rows of a group.
    var readInput: Bool { contains { $0.merge == nil || $0.loss != nil } }
    /// What a group must lose to be read again. The extreme of another state shares that state's fate.
    var losses: [String] {
        filter { own in !contains { $0.extreme == own.column } }.compactMap(\.loss).distinct
    }
    /// The functions that make a group be recomputed.
    var recomputedFunctions: [String] {
        filter { $0.merge == nil }.map { "\($0.call.prefix { $0 != "(" }.filter { $0 != "\"" })()" }
            .distinct
    }
}
