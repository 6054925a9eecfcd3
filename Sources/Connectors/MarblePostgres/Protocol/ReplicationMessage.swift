internal import MarbleConnector

/// One value of a changed row.
enum Cell: Hashable, Sendable {
    case null
    /// A TOAST value that an update has kept, and that PostgreSQL doesn't send.
    case unchanged
    case text(ArraySlice<UInt8>)
}

/// A message of the streaming replication protocol, with version 1 of `pgoutput` inside.
enum ReplicationMessage: Equatable, Sendable {
    struct Column: Equatable, Sendable {
        var name: String
        var type: UInt32
        var modifier: Int32
        /// Whether old rows have its value.
        var isIdentity: Bool
    }

    /// All transactions that commit before `end` have been sent.
    case keepalive(end: LSN, needsReply: Bool)
    case begin(commit: LSN, transaction: UInt32)
    /// - age: by the server's clock, when it sent the message.
    case commit(end: LSN, age: Duration)
    case relation(UInt32, [Column])
    case insert(UInt32, [Cell])
    /// The old row is absent unless its key has changed, or is in TOAST, or the replica identity is `FULL`.
    case update(UInt32, old: [Cell]?, new: [Cell])
    case delete(UInt32, [Cell])
    case truncate([UInt32])
    /// The name of a type or of a replication origin.
    case name

    init(_ bytes: ArraySlice<UInt8>) throws(ConnectorError) {
        var reader: Reader = Reader(rest: bytes)
        switch try reader.tag() {
        case "k":
            let end: LSN = try LSN(reader.integer())
            _ = try reader.take(8)
            self = .keepalive(end: end, needsReply: try reader.tag() != "\0")
        case "w":
            _ = try reader.take(16)
            self = try reader.change(sentAt: reader.integer())
        default: throw Self.malformed
        }
        guard reader.rest.isEmpty else { throw Self.malformed }
    }

    /// In microseconds of the server's clock; nil for a keepalive or a malformed message.
    static func sendTime(of bytes: ArraySlice<UInt8>) -> Int64? {
        var reader: Reader = Reader(rest: bytes.dropFirst(17))
        return bytes.first == UInt8(ascii: "w") ? try? reader.integer() : nil
    }

    /// Lets the server discard its log before a position, and requests a keepalive.
    static func confirmation(of position: LSN, unixMicroseconds: Int64) -> [UInt8] {
        let time: UInt64 = UInt64(bitPattern: unixMicroseconds - 946_684_800_000_000)
        let fields: [UInt8] = [position.offset, position.offset, position.offset, time].flatMap {
            withUnsafeBytes(of: $0.bigEndian) { Array($0) }
        }
        return [UInt8(ascii: "r")] + fields + [1]
    }

    static let malformed: ConnectorError = ConnectorError(
        "the server has sent a malformed or unknown replication message; connect directly to PostgreSQL, without a proxy"
    )
}

private struct Reader {
    var rest: ArraySlice<UInt8>

    mutating func change(sentAt: Int64) throws(ConnectorError) -> ReplicationMessage {
        // PostgreSQL 13 sends an empty message for a replication origin whose name it can't find.
        guard !rest.isEmpty else { return .name }
        switch try tag() {
        case "B":
            let commit: LSN = try LSN(integer())
            _ = try take(8)
            return .begin(commit: commit, transaction: try integer())
        case "C":
            _ = try take(9)
            return try .commit(end: LSN(integer()), age: .microseconds(max(sentAt &- integer(), 0)))
        case "R":
            let relation: UInt32 = try integer()
            _ = try (string(), string(), tag())
            var columns: [ReplicationMessage.Column] = []
            for _ in 0..<(try integer() as UInt16) {
                let flags: UInt8 = try integer()
                try columns.append(
                    .init(
                        name: string(), type: integer(), modifier: integer(),
                        isIdentity: flags & 1 == 1))
            }
            return .relation(relation, columns)
        case "I": return try .insert(integer(), row(after: "N"))
        case "U":
            let relation: UInt32 = try integer()
            return try .update(
                relation, old: rest.first == UInt8(ascii: "N") ? nil : row(after: "KO"),
                new: row(after: "N"))
        case "D": return try .delete(integer(), row(after: "KO"))
        case "T":
            let count: UInt32 = try integer()
            _ = try tag()
            var relations: [UInt32] = []
            for _ in 0..<count { relations.append(try integer()) }
            return .truncate(relations)
        case "O", "Y":
            rest = []
            return .name
        default: throw ReplicationMessage.malformed
        }
    }

    private mutating func row(after tags: String) throws(ConnectorError) -> [Cell] {
        guard tags.utf8.contains(try integer()) else { throw ReplicationMessage.malformed }
        let count: Int = Int(try integer() as UInt16)
        var cells: [Cell] = []
        cells.reserveCapacity(min(count, rest.count))
        for _ in 0..<count {
            switch try tag() {
            case "n": cells.append(.null)
            case "u": cells.append(.unchanged)
            case "t": cells.append(.text(try take(Int(integer() as UInt32))))
            default: throw ReplicationMessage.malformed
            }
        }
        return cells
    }

    mutating func take(_ count: Int) throws(ConnectorError) -> ArraySlice<UInt8> {
        guard count <= rest.count else { throw ReplicationMessage.malformed }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    mutating func integer<Number: FixedWidthInteger & BitwiseCopyable>() throws(ConnectorError)
        -> Number
    {
        try take(Number.bitWidth / 8).withUnsafeBytes {
            Number(bigEndian: $0.loadUnaligned(as: Number.self))
        }
    }

    mutating func tag() throws(ConnectorError) -> Unicode.Scalar {
        Unicode.Scalar(try integer() as UInt8)
    }

    private mutating func string() throws(ConnectorError) -> String {
        String(decoding: try take(rest.prefix { $0 != 0 }.count + 1).dropLast(), as: UTF8.self)
    }
}
