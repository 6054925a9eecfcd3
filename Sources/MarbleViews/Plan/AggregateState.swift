/// A stored value of each group. The raw values in this file are the stored format.
struct AggregateState: Codable, Sendable {
    private enum CodingKeys: String, CodingKey {
        case column = "column"
        case call = "call"
        case merge = "merge"
        case extreme = "extreme"
    }

    /// How a stored value follows new and removed rows.
    enum Merge: String, Codable, Sendable {
        case exactSum = "exactSum"
        /// Subtracting would keep rounding errors and NaN, so a removal recomputes the group.
        case floatSum = "floatSum"
        /// Removing the extreme recomputes the group.
        case min = "min", max = "max"
        /// The value at the extreme in the state `extreme`.
        case argMin = "arg_min", argMax = "arg_max"
    }

    var column: Column
    var call: String
    /// Nil if every change recomputes the group.
    var merge: Merge?
    var extreme: Column?

    /// The other states without which it can't be maintained.
    var dependencies: [Column] { extreme.map { [$0] } ?? [] }
    var requiresVersion2: Bool { false }

    /// What a group must lose to be read again; nil if merging always suffices.
    var loss: String? {
        switch merge {
        case .exactSum, nil: nil
        case .floatSum: "a term of a floating-point sum"
        case .min, .max, .argMin, .argMax: "its minimum or maximum"
        }
    }
}

extension [AggregateState] {
    /// Whether every change recomputes its group.
    var areRecomputed: Bool { contains { $0.merge == nil } }
    /// Whether a refresh can need the other rows of a group.
    var readInput: Bool { contains { $0.merge == nil || $0.loss != nil } }
    /// The functions that make a group be recomputed.
    var recomputedFunctions: [String] {
        filter { $0.merge == nil }.map { "\($0.call.prefix { $0 != "(" }.filter { $0 != "\"" })()" }
            .distinct
    }
}
