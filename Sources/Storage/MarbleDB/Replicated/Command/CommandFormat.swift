import NIOCore

/// The bytes of a command, as `docs/formats/commands.md` describes them.
enum CommandFormat {
    /// What every command had at first, and what belongs to no stream still has.
    static let version: UInt8 = 1
    /// Writes that say to which stream they belong. All members must have `RaftFeatures.writeStreams`.
    static let streamVersion: UInt8 = 2
    /// Writes that take effect only if tables haven't changed. All members must have `RaftFeatures.conditionalWrites`.
    static let conditionVersion: UInt8 = 3
    static let prefixByteCount = 32
    /// The stream's ID follows the prefix in version 2, and then, in a part of a batch, its number.
    static let streamByteCount = 8
    static let partByteCount = 8
    /// The fixed part of a condition, which follows in version 3.
    static let conditionByteCount = 16
    static let alignment = 8
    static let sessionByteCountMax = 255

    static let versionOffset = 0
    static let operationOffset = 1
    static let layoutOffset = 2
    static let partOffset = 3
    static let headerByteCountOffset = 4
    static let tableIDOffset = 8
    static let sequenceOffset = 16
    static let rowCountOffset = 24
    static let textByteCountOffset = 28
    static let streamOffset = 32
    static let partNumberOffset = 40

    /// In a create-table command's layout byte: a table with the same definition is no error.
    static let ifNotExistsFlag: UInt8 = 1

    /// In the layout byte of a publish-table or define-object command: what has the name is replaced.
    static let replacesFlag: UInt8 = 1

    /// In a drop-object command's layout byte: the object's contents are dropped too.
    static let cascadesFlag: UInt8 = 1

    /// In `timed`: the write may open a `JournalTail`.
    static let opensTailFlag: UInt8 = 1

    /// In `timed`: hidden journals record only their `JournalSelection`.
    static let omitsColumnsFlag: UInt8 = 2

    /// In a transaction's layout byte: it has truncations. All members must have `RaftFeatures.tableReplacement`.
    static let truncatesFlag: UInt8 = 1
    /// In a transaction's layout byte: it has a `RowRemoval`. All members must have `RaftFeatures.sqlObjects`.
    static let removesFlag: UInt8 = 1 << 1

    /// In the layout byte of a commit, or of the definition of a materialized view: it applies
    /// `PositionLimits.perSchema`.
    static let limitsPerSchemaFlag: UInt8 = 1 << 2

    /// In a change of a table or view: the materialized views that read it follow the change.
    static let followedFlag: UInt8 = 1 << 3

    /// In a write's layout byte, of a session: if the sequence was refused before, it is tried again. All members must have
    /// `RaftFeatures.retriedWrites`.
    static let retriesRefusedFlag: UInt8 = 1 << 7
    /// In a write's layout byte: its rows are in pieces, which went through shards. All members must have `RaftFeatures.shards`.
    static let piecesFlag: UInt8 = 1 << 6
    /// In a commit's layout byte: it has parked writes. Its `sequence` is then the size of its own commands.
    static let parksFlag: UInt8 = 1 << 4

    /// Nil if the payload is too short, or the operation is unknown.
    static func operation(of payload: ByteBuffer) -> CommandOperation? {
        payload.withUnsafeReadableBytes { bytes in
            bytes.count > operationOffset ? CommandOperation(rawValue: bytes[operationOffset]) : nil
        }
    }

    static func padding(after byteCount: Int) -> Int {
        (alignment - byteCount % alignment) % alignment
    }
}

/// Which columns a batch has.
enum BatchLayout: Sendable, Equatable {
    /// The table's, in its order.
    case allColumns
    /// The primary key's, in the key's order.
    case keyColumns
    /// The primary key's, in the order that they have in the table.
    case sortedKeyColumns
    /// Those at some positions of the table, ascending, which include the primary key's. Only for a merge.
    ///
    /// The `initial` ones among them hold defaults, which only new rows take. They require `RaftFeatures.sqlObjects`.
    case someColumns([Int], initial: [Int] = [])

    /// - Parameter columns: the positions that a merge has; nil for another operation.
    init?(rawValue: UInt8, columns: [Int]? = nil) {
        switch (rawValue, columns) {
        case (0, nil): self = .allColumns
        case (1, nil): self = .keyColumns
        case (2, nil): self = .sortedKeyColumns
        case (3, let columns?): self = .someColumns(columns)
        case (4, let bits?):
            let given: [Int] = bits.filter { $0 % 2 == 0 }.map { $0 / 2 }
            let initial: [Int] = bits.filter { $0 % 2 == 1 }.map { $0 / 2 }
            guard !initial.isEmpty, Set(given).isSuperset(of: initial) else { return nil }
            self = .someColumns(given, initial: initial)
        default: return nil
        }
    }

    var rawValue: UInt8 {
        switch self {
        case .allColumns: 0
        case .keyColumns: 1
        case .sortedKeyColumns: 2
        case .someColumns: initialColumns.isEmpty ? 3 : 4
        }
    }

    var initialColumns: [Int] {
        if case .someColumns(_, let initial) = self { initial } else { [] }
    }

    /// The positions of `someColumns` as they are encoded: a count of words, and one bit per column, or two if some are
    /// initial. Empty for other layouts.
    var columnWords: [UInt64] {
        guard case .someColumns(let given, let initial) = self else { return [] }
        let positions: [Int] =
            initial.isEmpty ? given : (given.map { 2 * $0 } + initial.map { 2 * $0 + 1 }).sorted()
        var words = [UInt64](repeating: 0, count: (positions.last ?? 0) / 64 + 1)
        for position in positions { words[position / 64] |= 1 << UInt64(position % 64) }
        return [UInt64(words.count)] + words
    }

    /// Reads what `columnWords` has written; nil if it is truncated.
    static func readColumns(from buffer: inout ByteBuffer) -> [Int]? {
        guard let count = buffer.readInteger(endianness: .little, as: UInt64.self),
            count <= min(buffer.readableBytes / 8, 1 << 14)
        else { return nil }
        return (0..<Int(count)).flatMap { number -> [Int] in
            let word: UInt64 = buffer.readInteger(endianness: .little) ?? 0
            return (0..<64).filter { word >> UInt64($0) & 1 == 1 }.map { number * 64 + $0 }
        }
    }
}

/// Which part of a batch a command carries that was too large for one.
struct BatchPart: Sendable, Equatable {
    enum Role: UInt8, Sendable {
        /// Rows that wait for those to come.
        case goesOn = 1
        /// The last rows: with them all become visible.
        case last = 2
    }

    var role: Role
    /// Counted from 0.
    var number: UInt32
}

/// What must hold for a write to take effect.
struct WriteCondition: Sendable, Equatable {
    /// The index of the log up to which tables may have changed.
    var index: UInt64
    var tableIDs: [UInt64]

    var byteCount: Int { CommandFormat.conditionByteCount + 8 * tableIDs.count }
}
