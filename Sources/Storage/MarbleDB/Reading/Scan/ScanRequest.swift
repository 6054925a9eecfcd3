internal import Foundation
package import MarbleJSON
public import MarbleRaft
package import MarbleStore
public import NIOCore

/// In which order rows come.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ScanOrder: String, Sendable, CaseIterable {
    /// By the primary key, ascending: the default for tables with a key.
    case key
    /// By the primary key, descending.
    case keyDescending = "-key"
}

/// How recent the state must be that is read. Whoever calls `Database.scan` sees to it beforehand.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum ScanConsistency: String, Sendable, CaseIterable {
    /// The read reflects every write that was acknowledged before it began.
    case linearizable
    /// Like `linearizable`, but relies on the leader's lease.
    case lease
    /// The read uses the node's local state, which may be out of date.
    case stale
}

/// The value of a `?` or `$1` placeholder in a condition.
public enum ScanParameter: Sendable, Equatable {
    /// The null value.
    case null
    /// A Boolean value.
    case bool(Bool)
    /// A number in its JSON notation, which preserves all digits.
    case number(String)
    /// A string, or a date, time or binary value written as a string.
    case text(String)
}

/// A parsed ticket: the table and the rows to read.
public struct ScanRequest: Sendable, Equatable {
    /// About a century: longer durations are taken for that.
    private static let millisecondsMax: Int64 = 100 * 365 * 86_400_000

    /// The table's name.
    public var table: String
    /// The columns to return, in this order; nil for all.
    public var columns: [String]?
    /// Which rows are wanted, in SQL's syntax for expressions (`docs/reference/conditions.md`); nil for all.
    public var condition: String?
    /// The values of the condition's parameters.
    public var parameters: [ScanParameter] = []
    /// The row order. If nil, key order for tables with a primary key and log order for others.
    public var order: ScanOrder?
    /// Whether rows may come in any order, which is faster for tables with a primary key.
    public var isUnordered = false
    /// Whether to report what the read would scan instead of returning rows.
    public var isExplained = false
    /// The maximum number of rows; nil for no limit.
    public var limit: Int?
    /// The number of rows to skip.
    public var offset = 0
    /// The consistency level of the read.
    public var consistency = ScanConsistency.linearizable
    /// The maximum staleness of the state; valid only with `stale`.
    public var stalenessMax: Duration?

    /// The former name of `stalenessMax`.
    @available(*, deprecated, renamed: "stalenessMax")
    public var maxStaleness: Duration? {
        get { stalenessMax }
        set { stalenessMax = newValue }
    }

    /// The minimum log index that the state must have reached, as set in a flight's ticket.
    public var index: RaftIndex?

    /// The log index of a pinned snapshot to read instead of the current state.
    public var pinnedIndex: RaftIndex?
    /// The maximum number of endpoints in the flight; for `get_flight_info` only.
    public var endpointCountMax = 1
    /// Whether rows that don't meet the condition may come as well, where that is faster.
    package var isConditionLoose = false
    /// The ID that the table had when the ticket was issued; nil for whichever table has the name.
    package var tableID: UInt64?
    /// Which part of the rows a flight's endpoint has; nil for all.
    package var part: ScanPart?
    /// The shards of a partitioned table to read; nil for all.
    package var shards: ShardSelection?

    /// The upper limit of `endpointCountMax`.
    public static let endpointCountLimit = 256

    /// Creates a request for all rows of a table.
    public init(table: String) {
        self.table = table
    }

    /// Parses a ticket: a JSON object in which only `table` is required. Throws `invalidArgument`
    /// with a message that names the invalid key.
    public init(json: ByteBuffer) throws(DatabaseError) {
        do {
            try self.init(ticket: json)
        } catch {
            throw DatabaseError(reading: error)
        }
    }

    private init(ticket: ByteBuffer) throws {
        let value = try JSONValue(parsing: ticket, subject: "the ticket")
        var members = try JSONObjectReader(value, subject: "the ticket")
        let table = try members.string(.table)
        self.table = table ?? ""
        columns = try members.strings(.columns)
        condition = try members.string(.condition)
        parameters = try Self.parameters(members.value(.parameters))
        (order, isUnordered) = try Self.order(try members.string(.order))
        isExplained = try members.bool(.isExplained) ?? false
        limit = try members.count(.limit).map { Int($0) }
        offset = Int(try members.count(.offset) ?? 0)
        consistency =
            try Self.choice("consistency", try members.string(.consistency)) ?? .linearizable
        stalenessMax = try members.count(.stalenessMax).map {
            .milliseconds(min($0, Self.millisecondsMax))
        }
        index = try members.count(.index).map { UInt64($0) }
        tableID = try members.count(.tableID).map { UInt64($0) }
        pinnedIndex = try members.count(.pinnedIndex).map { UInt64($0) }
        if let count = try members.count(.endpoints) {
            guard (1...Int64(Self.endpointCountLimit)).contains(count) else {
                throw DatabaseError(
                    .invalidArgument,
                    "\"endpoints\" in the ticket must be from 1 to \(Self.endpointCountLimit)")
            }
            endpointCountMax = Int(count)
        }
        part = try ScanPart(keys: members.value(.keys), rows: members.value(.rows))
        shards = try ShardSelection(
            shards: members.value(.shards), shardCount: members.count(.shardCount))
        try members.finish()
        guard table != nil else { throw members.missing("table") }
        guard stalenessMax == nil || consistency == .stale else {
            throw DatabaseError(
                .invalidArgument,
                "\"max_staleness_ms\" in the ticket needs \"consistency\": \"stale\"")
        }
    }

    /// Parses the value of a ticket's `params`.
    package static func parameters(_ value: JSONValue?) throws(DatabaseError) -> [ScanParameter] {
        guard let value else { return [] }
        guard case .array(let values) = value else {
            throw DatabaseError(
                .invalidArgument, "\"params\" in the ticket must be an array, not \(value.kind)")
        }
        var parameters: [ScanParameter] = []
        for (index, value) in values.enumerated() {
            switch value {
            case .null: parameters.append(.null)
            case .bool(let value): parameters.append(.bool(value))
            case .integer(let value): parameters.append(.number(String(value)))
            case .largeInteger(let digits): parameters.append(.number(digits))
            case .number(let value):
                // From here on all doubles are whole, and mean just that number.
                let isLarge = abs(value) >= 0x1p53
                parameters.append(.number(isLarge ? String(format: "%.0f", value) : "\(value)"))
            case .string(let value): parameters.append(.text(value))
            case .array, .object:
                throw DatabaseError(
                    .invalidArgument,
                    "parameter \(index + 1) in \"params\" is \(value.kind); it may be a string, a number, "
                        + "a boolean or null")
            }
        }
        return parameters
    }

    private static func order(
        _ text: String?
    ) throws(DatabaseError) -> (order: ScanOrder?, isUnordered: Bool) {
        if text == unordered { return (nil, true) }
        return (try choice("order", text, or: [unordered]), false)
    }

    private static let unordered = "none"

    /// - Parameter others: what else the text may be, for the message.
    private static func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ key: String, _ text: String?, or others: [String] = []
    ) throws(DatabaseError) -> Choice? {
        guard let text else { return nil }
        if let choice = Choice(rawValue: text) { return choice }
        throw DatabaseError(
            .invalidArgument,
            "\"\(key)\" in the ticket may be "
                + (Choice.allCases.map(\.rawValue) + others).map { JSONValue.quoted($0) }
                .joined(separator: ", ")
                + ", not \(JSONValue.quoted(text))")
    }

    /// Whether the number of rows follows from the sizes of the table's shards.
    package var isCountable: Bool { condition == nil && part == nil }

    /// How many of some rows remain after `offset` and `limit`.
    package func rowCount(outOf rowCount: Int) -> Int {
        min(limit ?? .max, max(0, rowCount - offset))
    }

    /// The request as a ticket, which `init(json:)` can parse.
    public var json: String {
        var members = ["\"table\": \(JSONValue.quoted(table))"]
        if let columns {
            let list = columns.map { JSONValue.quoted($0) }.joined(separator: ", ")
            members.append("\"columns\": [\(list)]")
        }
        if let condition { members.append("\"where\": \(JSONValue.quoted(condition))") }
        if !parameters.isEmpty {
            members.append("\"params\": [\(parameters.map(\.json).joined(separator: ", "))]")
        }
        if isUnordered { members.append("\"order\": \(JSONValue.quoted(Self.unordered))") }
        if isExplained { members.append("\"explain\": true") }
        if let order { members.append("\"order\": \(JSONValue.quoted(order.rawValue))") }
        if let limit { members.append("\"limit\": \(limit)") }
        if offset > 0 { members.append("\"offset\": \(offset)") }
        if consistency != .linearizable {
            members.append("\"consistency\": \(JSONValue.quoted(consistency.rawValue))")
        }
        if let stalenessMax {
            let parts = stalenessMax.components
            let milliseconds = parts.seconds * 1000 + parts.attoseconds / 1_000_000_000_000_000
            members.append("\"max_staleness_ms\": \(milliseconds)")
        }
        if let index { members.append("\"index\": \(index)") }
        if let tableID { members.append("\"table_id\": \(tableID)") }
        if let pinnedIndex { members.append("\"as_of\": \(pinnedIndex)") }
        if endpointCountMax > 1 { members.append("\"endpoints\": \(endpointCountMax)") }
        if let shards { members.append(shards.json) }
        if let part { members.append(part.json) }
        return "{\(members.joined(separator: ", "))}"
    }
}

extension ScanParameter {
    fileprivate var json: String {
        switch self {
        case .null: "null"
        case .bool(let value): value ? "true" : "false"
        case .number(let text): text
        case .text(let text): JSONValue.quoted(text)
        }
    }
}
