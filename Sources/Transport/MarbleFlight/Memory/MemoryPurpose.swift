/// What a reservation is for. The raw values are the labels of metrics.
package enum MemoryPurpose: String, Sendable, CaseIterable {
    case statement, parameters, upload, result, cursor, transaction, subscriber, connection

    /// Whether an idle client can keep such memory.
    var isLasting: Bool {
        switch self {
        case .statement, .parameters, .upload, .result: false
        case .cursor, .transaction, .subscriber, .connection: true
        }
    }

    /// The position in `allCases`.
    var position: Int {
        switch self {
        case .statement: 0
        case .parameters: 1
        case .upload: 2
        case .result: 3
        case .cursor: 4
        case .transaction: 5
        case .subscriber: 6
        case .connection: 7
        }
    }
}
