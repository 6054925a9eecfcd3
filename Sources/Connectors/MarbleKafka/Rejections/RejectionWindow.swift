internal import MarbleConnector

/// Which of the last 100 messages were rejected. The checkpoint stores it, so a restart doesn't end a report.
struct RejectionWindow: Codable, Sendable, Equatable {
    static let length: Int = 100
    static let rejectionCountMax: Int = 90
    /// Well below the limit, so that a report doesn't flap.
    private static let recoveredCount: Int = 50

    /// The number of messages, up to `length`.
    private var count: Int = 0
    /// For each rejected message, the number of later messages, in descending order.
    private var ages: [UInt8] = []
    private(set) var isRejecting: Bool = false

    var hasRejections: Bool { !ages.isEmpty }

    /// Forgets the latest messages. Those that return to the window count as stored.
    mutating func removeLast(_ messageCount: Int) {
        if count < Self.length { count = max(count, messageCount) - messageCount }
        ages = ages.compactMap { UInt8(exactly: Int($0) - messageCount) }
    }

    /// Returns whether the window now exceeds the limit.
    mutating func add(isRejected: Bool) -> Bool {
        if count < Self.length { count += 1 }
        for index in ages.indices { ages[index] &+= 1 }
        if let oldest = ages.first, oldest >= Self.length { ages.removeFirst() }
        if isRejected { ages.append(0) }
        let exceeds = count >= Self.length && ages.count > Self.rejectionCountMax
        isRejecting = exceeds || isRejecting && ages.count > Self.recoveredCount
        return exceeds
    }

    /// Adds a batch. Returns the first of its rejected messages that is in a window beyond the limit.
    mutating func add(_ rejections: [Int: String], messageCount: Int) -> Int? {
        var first: Int?
        // Further stored messages would not change the window.
        for index in 0..<min(messageCount, (rejections.keys.max() ?? 0) + 1 + Self.length)
        where add(isRejected: rejections[index] != nil) && first == nil {
            first = (max(index - Self.length + 1, 0)...index).first { rejections[$0] != nil }
        }
        return first
    }

    /// The start of a batch's longest end that is mostly rejected, and that further messages can bring beyond the limit.
    static func suspectStart(_ rejections: [Int: String], messageCount: Int) -> Int? {
        var (start, storedCount): (Int?, Int) = (nil, 0)
        for index in (0..<messageCount).suffix(length - 1).reversed() {
            if rejections[index] == nil {
                storedCount += 1
            } else if storedCount < length - rejectionCountMax,
                2 * storedCount < messageCount - index
            {
                start = index
            }
        }
        return start
    }

    static func summary(reason: String?) -> String {
        "over \(rejectionCountMax)% of \(length) consecutive messages were rejected"
            + (reason.map { " (\($0))" } ?? "")
    }

    static func problem(_ options: KafkaOptions, reason: String?) -> ConnectorStatus.Problem {
        ConnectorStatus.Problem(
            .rejecting, table: options.table,
            "\(summary(reason: reason)); see table \"\(options.errorTable)\", repair the cause, and run marble ingest kafka --replay with the source's name and options"
        )
    }
}
