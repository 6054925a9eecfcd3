/// The committed transactions that a snapshot sees.
struct Visibility: Sendable {
    /// The first ID after all finished transactions; nil if all transactions are visible.
    private var next: UInt32?
    private var running: Set<UInt32> = []

    static let all: Visibility = Visibility()

    private init() {}

    /// Reads a `pg_snapshot`, such as `10:20:10,14`. The stream has only the lower 32 bits of an ID.
    init(_ text: String) throws {
        let numbers = try text.split { $0 == ":" || $0 == "," }.map {
            guard let number = UInt64($0) else { throw ReplicationMessage.malformed }
            return UInt32(truncatingIfNeeded: number)
        }
        guard numbers.count >= 2 else { throw ReplicationMessage.malformed }
        (next, running) = (numbers[1], Set(numbers.dropFirst(2)))
    }

    func contains(_ transaction: UInt32) -> Bool {
        guard let next else { return true }
        return Int32(bitPattern: transaction &- next) < 0 && !running.contains(transaction)
    }
}
