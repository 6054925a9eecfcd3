/// Decides when items that can share a request are sent. They gather while the previous round is outstanding, so a lone writer
/// never waits.
struct OutboxLane<Item: Sendable>: Sendable {
    /// Items of this size are worth a round of their own.
    static var waitingByteCountMax: Int { 256 << 10 }

    private var waiting: [Item] = []
    private var byteCount: Int = 0
    /// The latest round, until it ends. Nothing waits for the rounds that it has overtaken.
    private var openRound: UInt64?
    /// Whether `take` is about to be called.
    private var isDue: Bool = false
    private var hasWaitedATick: Bool = false

    var isIdle: Bool { waiting.isEmpty && openRound == nil }

    /// Whether items wait for a round, and therefore need `tick`.
    var isWaiting: Bool { !waiting.isEmpty && !isDue }

    /// Like `endRound` and `tick`, returns whether the caller must call `take`.
    mutating func append(_ item: Item, byteCount: Int) -> Bool {
        waiting.append(item)
        self.byteCount += byteCount
        return (openRound == nil || self.byteCount >= Self.waitingByteCountMax) && becomeDue()
    }

    mutating func endRound(_ round: UInt64) -> Bool {
        guard round == openRound else { return false }
        openRound = nil
        return becomeDue()
    }

    /// Items wait through at most two ticks, because a round can hang on a node or shard that they don't need.
    mutating func tick() -> Bool {
        isWaiting && exchange(&hasWaitedATick, with: true) && becomeDue()
    }

    /// Begins a round with all waiting items.
    mutating func take(round: UInt64) -> [Item] {
        precondition(isDue && !waiting.isEmpty, "each due round is taken once, and has items")
        (byteCount, openRound, isDue, hasWaitedATick) = (0, round, false, false)
        return exchange(&waiting, with: [])
    }

    private mutating func becomeDue() -> Bool {
        guard isWaiting else { return false }
        isDue = true
        return true
    }
}
