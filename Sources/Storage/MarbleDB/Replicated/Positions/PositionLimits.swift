/// Which limits a command applies to the named positions. The command has a flag for it, so that an old log keeps its
/// outcomes.
enum PositionLimits: Sendable {
    /// All positions share one budget, as in release 0.4.0.
    case shared
    /// Each schema has a budget of that size, and the positions of sequences and views count against none. It requires
    /// `RaftFeatures.positionLimitsPerSchema`.
    case perSchema

    /// Reads a command's layout byte.
    init(flags: UInt8) {
        self = flags & CommandFormat.limitsPerSchemaFlag == 0 ? .shared : .perSchema
    }

    /// The bit in a command's layout byte.
    var flag: UInt8 { self == .perSchema ? CommandFormat.limitsPerSchemaFlag : 0 }
}

/// The space that some named positions take, or may take.
struct PositionUsage: Sendable, Equatable {
    var count: Int = 0
    /// Of their values.
    var byteCount: Int = 0

    /// The limit of one commit, of one schema, and under `PositionLimits.shared` of the database.
    static let budget: PositionUsage = PositionUsage(count: 10_000, byteCount: 16 << 20)
    /// The limit of all schemas together.
    static let totalBudget: PositionUsage = PositionUsage(count: 100_000, byteCount: 160 << 20)

    static func + (left: PositionUsage, right: PositionUsage) -> PositionUsage {
        PositionUsage(count: left.count + right.count, byteCount: left.byteCount + right.byteCount)
    }

    static func - (left: PositionUsage, right: PositionUsage) -> PositionUsage {
        PositionUsage(count: left.count - right.count, byteCount: left.byteCount - right.byteCount)
    }

    func exceeds(_ limit: PositionUsage) -> Bool {
        count > limit.count || byteCount > limit.byteCount
    }

    /// Whether some growth stays within a limit. What doesn't grow always fits, so that a full budget can be freed.
    func fits(_ growth: PositionUsage, within limit: PositionUsage) -> Bool {
        (growth.count <= 0 || count + growth.count <= limit.count)
            && (growth.byteCount <= 0 || byteCount + growth.byteCount <= limit.byteCount)
    }
}

extension PositionUsage {
    /// The space of one position; none for nil, which stands for a missing position.
    init(of value: String?) {
        self.init(count: value == nil ? 0 : 1, byteCount: value?.utf8.count ?? 0)
    }
}
