import MarbleArrow
import MarbleArrowNIO
import MarbleReplication
import MarbleStore
import NIOCore

/// Reads commands. Whatever the bytes are, it reads them or throws, and it ignores no field. Pieces, Arrow messages and the
/// values of options are read when a command is applied, or by `CommandValidator`.
enum CommandDecoder {
    /// The fixed fields at the beginning, and where what follows them lies.
    struct Prefix {
        var operation: CommandOperation
        var layout: UInt8
        var tableID: UInt64
        var sequence: UInt64
        var streamID: UInt64?
        var part: BatchPart?
        var condition: WriteCondition?
        /// The columns of a merge.
        var columns: [Int]?
        var rowCount: Int
        var text: Range<Int>
        var header: Range<Int>
        var body: Range<Int>

        var isFollowed: Bool { layout & CommandFormat.followedFlag != 0 && !operation.isWrite }

        var parks: Bool { operation == .commit && layout & CommandFormat.parksFlag != 0 }

        var hasPieces: Bool { operation.isWrite && layout & CommandFormat.piecesFlag != 0 }

        /// Whether it is a whole batch without a session or a condition.
        var isPlainWrite: Bool {
            operation.isWrite && part == nil && condition == nil && text.isEmpty && !hasPieces
        }
    }

    /// Reads a command, without its verdict.
    ///
    /// - Parameter attachments: the shard entries that the command's entry links to.
    static func decode(
        _ payload: ByteBuffer, attachments: [ByteBuffer] = []
    ) throws(DatabaseError) -> Command {
        try decode(unwrapped: Verdict.split(payload).command, attachments: attachments)
    }

    /// Reads what `Verdict.split` has left.
    static func decode(unwrapped payload: ByteBuffer, attachments: [ByteBuffer])
        throws(DatabaseError) -> Command
    {
        let bytes = ArrowBuffer(payload)
        let prefix = try prefix(of: bytes)
        guard attachments.isEmpty || prefix.hasPieces || prefix.parks else {
            throw unknownField(in: prefix)
        }
        switch prefix.operation {
        case .upsert, .insert, .delete, .merge:
            var write = try write(prefix, bytes)
            if prefix.hasPieces {
                guard prefix.part == nil else { throw undecodable("it has both parts and pieces") }
                guard write.header.count == 0 || BatchPieces.Summary(write.header) != nil else {
                    throw unknownField(in: prefix)
                }
                // In an archive, the pieces are in the body.
                write.pieces = try commands(in: slice(payload, prefix.body)) + attachments
            }
            return .write(write)
        case .createTable, .createPartitionedTable, .createTableWithOptions,
            .createTableWithConstraints, .createTableWithVersions, .createTableWithWatermark:
            return .createTable(try createTable(prefix, payload))
        case .dropTable: return .dropTable(name: try text(bytes, prefix.text))
        case .alterTable, .addColumns:
            let command = AlterTableCommand(
                tableID: prefix.tableID, schemaMessage: try slice(payload, prefix.header))
            return prefix.operation == .alterTable ? .alterTable(command) : .addColumns(command)
        case .pin:
            guard let purpose = PinPurpose(rawValue: prefix.layout) else {
                throw undecodable("its pin's purpose \(prefix.layout) is unknown")
            }
            return .pin(
                PinCommand(
                    index: prefix.tableID == 0 ? nil : prefix.tableID,
                    duration: .milliseconds(prefix.sequence),
                    purpose: purpose))
        case .unpin: return .unpin(prefix.tableID)
        case .sealTable: return .sealTable(prefix.tableID)
        case .compactTable: return .compactTable(prefix.tableID)
        case .compactUnkeyedTable: return .compactUnkeyedTable(prefix.tableID)
        case .truncateTable:
            guard prefix.sequence == 0 else { throw unknownField(in: prefix) }
            return .truncateTable(prefix.tableID)
        case .transaction, .commit:
            return .transaction(try transaction(prefix, payload, attachments))
        case .prepareCommit:
            let header: CommitHeader = try CommitHeader(decoding: slice(payload, prefix.header))
            guard header.positions.isEmpty else { throw unknownField(in: prefix) }
            return .prepareCommit(header.staged)
        case .redefineTable: return .redefineTable(try redefineTable(prefix, payload))
        case .changeColumns: return .changeColumns(try redefineTable(prefix, payload))
        case .checked: throw undecodable("it has two verdicts")
        case .timed: throw undecodable("it has two commit times")
        case .expireChanges:
            return .expireChanges(
                ExpireChangesCommand(journalID: prefix.tableID, index: prefix.sequence))
        case .holdChanges:
            guard let command = HoldCommand(body: try slice(payload, prefix.body)) else {
                throw unknownField(in: prefix)
            }
            return .holdChanges(command)
        case .setLayout:
            guard let layout = ShardLayout(shardCount: prefix.tableID, splitCount: prefix.sequence)
            else { throw undecodable("its number of shards is invalid") }
            return .setLayout(layout)
        case .setMemtableScale:
            guard let scale = MemtableScale(numerator: prefix.sequence) else {
                throw undecodable("its memtable scale is invalid")
            }
            return .setMemtableScale(scale)
        case .adoptShards:
            return .adoptShards(ShardSet(rawValue: prefix.tableID), nodeID: prefix.sequence)
        case .partitionTable:
            return .partitionTable(
                PartitionTableCommand(
                    tableID: prefix.tableID,
                    partitioning: try partitioning(
                        keyMask: prefix.sequence, shardCount: UInt64(prefix.rowCount)),
                    schemaMessage: try slice(payload, prefix.header)))
        case .advanceWatermark:
            return .advanceWatermark(
                tableID: prefix.tableID,
                CommitTime(microseconds: Int64(bitPattern: prefix.sequence)))
        case .expireRows:
            return .expireRows(
                tableID: prefix.tableID,
                CommitTime(microseconds: Int64(bitPattern: prefix.sequence)))
        case .rewriteRuns:
            return .rewriteRuns(tableID: prefix.tableID, try runs(slice(payload, prefix.body)))
        case .prepareUnique:
            return .prepareUnique(
                tableID: prefix.tableID, try optionChange(slice(payload, prefix.body)))
        case .setOptions:
            return .setOptions(
                tableID: prefix.tableID, try optionChange(slice(payload, prefix.body)))
        case .defineObject, .dropObject, .renameView:
            let change: ObjectChange = try objectChange(prefix, bytes)
            let limits: PositionLimits = PositionLimits(flags: prefix.layout)
            guard limits == .shared || change.subject.kind == .materializedView else {
                throw unknownField(in: prefix)
            }
            guard !prefix.isFollowed || [.view, .materializedView].contains(change.subject.kind)
            else { throw unknownField(in: prefix) }
            return .changeObject(change, limits, isFollowed: prefix.isFollowed)
        case .publishTable:
            return .publishTable(
                PublishTableCommand(
                    tableID: prefix.tableID, name: try text(bytes, prefix.text),
                    isReplacing: prefix.layout & CommandFormat.replacesFlag != 0,
                    isFollowed: prefix.isFollowed))
        }
    }

    /// Reads an entry of a shard's log.
    static func piece(_ payload: ByteBuffer) throws(DatabaseError) -> WriteCommand {
        let bytes = ArrowBuffer(payload)
        let prefix: Prefix = try prefix(of: bytes)
        guard prefix.isPlainWrite else {
            throw undecodable("one of its pieces is not a plain write")
        }
        return try write(prefix, bytes)
    }

    static func prefix(of bytes: ArrowBuffer) throws(DatabaseError) -> Prefix {
        guard bytes.count >= CommandFormat.prefixByteCount else {
            throw undecodable("it has only \(bytes.count) bytes")
        }
        let version = bytes[CommandFormat.versionOffset]
        guard (CommandFormat.version...CommandFormat.conditionVersion).contains(version) else {
            throw undecodable("its format version \(version) is unknown")
        }
        guard let operation = CommandOperation(rawValue: bytes[CommandFormat.operationOffset])
        else {
            throw undecodable("its operation \(bytes[CommandFormat.operationOffset]) is unknown")
        }
        let textByteCount = Int(load(bytes, CommandFormat.textByteCountOffset, as: UInt32.self))
        let headerByteCount = Int(load(bytes, CommandFormat.headerByteCountOffset, as: UInt32.self))
        // Counts are below 2^32, so that these sums can't overflow.
        let (streamID, part, streamEnd) = try stream(of: bytes, version: version)
        let condition =
            version == CommandFormat.conditionVersion
            ? try condition(of: bytes, at: streamEnd) : nil
        var textStart = streamEnd + (condition?.byteCount ?? 0)
        let columns: [Int]? = operation == .merge ? try columns(of: bytes, at: &textStart) : nil
        let headerStart =
            textStart + textByteCount + CommandFormat.padding(after: textByteCount)
        let bodyStart =
            headerStart + headerByteCount + CommandFormat.padding(after: headerByteCount)
        guard bodyStart <= bytes.count else {
            throw undecodable("its parts end at byte \(bodyStart) of \(bytes.count)")
        }
        let prefix = Prefix(
            operation: operation, layout: bytes[CommandFormat.layoutOffset],
            tableID: load(bytes, CommandFormat.tableIDOffset, as: UInt64.self),
            sequence: load(bytes, CommandFormat.sequenceOffset, as: UInt64.self),
            streamID: streamID, part: part, condition: condition, columns: columns,
            rowCount: Int(load(bytes, CommandFormat.rowCountOffset, as: UInt32.self)),
            text: textStart..<textStart + textByteCount,
            header: headerStart..<headerStart + headerByteCount, body: bodyStart..<bytes.count)
        guard
            operation.isWrite
                || CommandFields.present(in: prefix).isSubset(of: operation.traits.fields)
        else { throw unknownField(in: prefix) }
        return prefix
    }

    /// What version 2 has behind the prefix, and where that ends.
    private static func stream(
        of bytes: ArrowBuffer, version: UInt8
    ) throws(DatabaseError) -> (UInt64?, BatchPart?, end: Int) {
        let role: UInt8 = bytes[CommandFormat.partOffset]
        guard version >= CommandFormat.streamVersion else {
            guard role == 0 else { throw undecodable("it has a part, but no stream") }
            return (nil, nil, CommandFormat.prefixByteCount)
        }
        let partStart = CommandFormat.prefixByteCount + CommandFormat.streamByteCount
        guard bytes.count >= partStart else { throw undecodable("it ends before its stream's ID") }
        let streamID = load(bytes, CommandFormat.streamOffset, as: UInt64.self)
        guard role != 0 else { return (streamID, nil, partStart) }
        let textStart = partStart + CommandFormat.partByteCount
        guard let role = BatchPart.Role(rawValue: role), bytes.count >= textStart,
            let number = UInt32(
                exactly: load(bytes, CommandFormat.partNumberOffset, as: UInt64.self))
        else {
            throw undecodable("its batch part header is invalid")
        }
        return (streamID, BatchPart(role: role, number: number), textStart)
    }

    /// What version 3 has behind that.
    private static func condition(
        of bytes: ArrowBuffer, at start: Int
    ) throws(DatabaseError) -> WriteCondition {
        let tablesStart = start + CommandFormat.conditionByteCount
        guard bytes.count >= tablesStart else { throw undecodable("it ends before its condition") }
        let count = load(bytes, start + 8, as: UInt64.self)
        guard count <= UInt64((bytes.count - tablesStart) / 8) else {
            throw undecodable("its condition claims \(count) tables")
        }
        return WriteCondition(
            index: load(bytes, start, as: UInt64.self),
            tableIDs: (0..<Int(count)).map { load(bytes, tablesStart + 8 * $0, as: UInt64.self) })
    }

    /// What a merge has after that. Advances the position.
    private static func columns(of bytes: ArrowBuffer, at position: inout Int) throws(DatabaseError)
        -> [Int]
    {
        let count: UInt64 =
            bytes.count >= position + 8 ? load(bytes, position, as: UInt64.self) : .max
        guard count < (bytes.count - position) / 8 else {
            throw undecodable("it ends before its columns")
        }
        var words = ByteBuffer(copying: bytes.slice(offset: position, count: 8 + 8 * Int(count)))
        position += words.readableBytes
        guard let columns = BatchLayout.readColumns(from: &words) else {
            throw undecodable("it has too many columns")
        }
        return columns
    }

    /// The name of a write's session.
    static func session(_ prefix: borrowing Prefix, _ bytes: ArrowBuffer) throws(DatabaseError)
        -> String?
    {
        guard prefix.text.count <= CommandFormat.sessionByteCountMax else {
            throw undecodable("its session's name has \(prefix.text.count) bytes")
        }
        return prefix.text.isEmpty ? nil : try text(bytes, prefix.text)
    }

    private static func write(
        _ prefix: Prefix, _ bytes: ArrowBuffer
    ) throws(DatabaseError) -> WriteCommand {
        let flag = CommandFormat.retriesRefusedFlag
        guard
            let layout = BatchLayout(
                rawValue: prefix.layout & ~(flag | CommandFormat.piecesFlag),
                columns: prefix.columns)
        else {
            throw undecodable("its layout \(prefix.layout) is unknown")
        }
        return WriteCommand(
            operation: prefix.operation, layout: layout, tableID: prefix.tableID,
            session: try session(prefix, bytes),
            sequence: prefix.sequence, retriesRefused: prefix.layout & flag != 0,
            streamID: prefix.streamID, part: prefix.part,
            condition: prefix.condition, rowCount: prefix.rowCount,
            header: bytes.slice(offset: prefix.header.lowerBound, count: prefix.header.count),
            body: bytes.slice(offset: prefix.body.lowerBound, count: prefix.body.count))
    }

    private static func createTable(
        _ prefix: Prefix, _ payload: ByteBuffer
    ) throws(DatabaseError) -> CreateTableCommand {
        let (name, primaryKey) = try definition(slice(payload, prefix.text))
        var partitioning: Partitioning?
        let hasVersions: Bool = prefix.operation == .createTableWithVersions
        let hasWatermark: Bool = prefix.operation == .createTableWithWatermark
        let hasConstraints: Bool =
            prefix.operation == .createTableWithConstraints || hasVersions || hasWatermark
        let hasOptions = prefix.operation == .createTableWithOptions || hasConstraints
        if prefix.operation == .createPartitionedTable || prefix.tableID != 0
            || prefix.sequence != 0
        {
            partitioning = try self.partitioning(
                keyMask: prefix.tableID, shardCount: prefix.sequence)
        }
        if !prefix.body.isEmpty {
            guard partitioning != nil,
                let hash = RowHashRecord.decode(try slice(payload, prefix.body))
            else { throw unknownField(in: prefix) }
            partitioning?.rowHash = hash
        }
        return CreateTableCommand(
            name: name, primaryKey: primaryKey,
            ifNotExists: prefix.layout & CommandFormat.ifNotExistsFlag != 0,
            schemaMessage: try slice(payload, prefix.header), partitioning: partitioning,
            hasOptions: hasOptions, hasConstraints: hasConstraints, hasVersions: hasVersions,
            hasWatermark: hasWatermark)
    }

    private static func partitioning(keyMask: UInt64, shardCount: UInt64) throws(DatabaseError)
        -> Partitioning
    {
        guard let keyMask = UInt16(exactly: keyMask), shardCount > 0,
            shardCount <= ShardPool.countMax
        else { throw undecodable("its partitioning is invalid") }
        return Partitioning(keyMask: keyMask, shardCount: Int(shardCount))
    }

    private static func objectChange(
        _ prefix: Prefix, _ bytes: ArrowBuffer
    ) throws(DatabaseError) -> ObjectChange {
        guard let kind = UInt8(exactly: prefix.sequence).flatMap(CatalogObject.Kind.init),
            prefix.text.count <= UInt16.max,
            prefix.operation != .renameView || kind == .view && prefix.body.count <= UInt16.max
        else { throw undecodable("its catalog object is invalid") }
        let name: String = try text(bytes, prefix.text)
        let body: String = try text(bytes, prefix.body)
        switch prefix.operation {
        case .defineObject:
            return .define(
                CatalogObject(kind: kind, name: name, definition: body),
                isReplacing: prefix.layout & CommandFormat.replacesFlag != 0)
        case .dropObject:
            return .drop(
                kind, name: name, isCascading: prefix.layout & CommandFormat.cascadesFlag != 0)
        default: return .renameView(name, to: body)
        }
    }

    private static func runs(_ body: ByteBuffer) throws(DatabaseError) -> [RunAddress] {
        var body = body
        var runs: [RunAddress] = []
        while body.readableBytes > 0 {
            guard
                let (shard, runID) = body.readMultipleIntegers(
                    endianness: .little, as: (UInt64, UInt64).self), shard < ShardPool.countMax
            else { throw undecodable("its list of runs is invalid") }
            runs.append(RunAddress(shard: Int(shard), runID: runID))
        }
        return runs
    }

    private static func optionChange(_ body: ByteBuffer) throws(DatabaseError) -> OptionChange {
        var body = body
        var values: [(name: String, text: String?)] = []
        while body.readableBytes > 0 {
            let name = try readText(&body)
            guard let isSet = body.readInteger(as: UInt8.self), isSet <= 1 else {
                throw undecodable("an option in it is truncated")
            }
            values.append((name, isSet == 1 ? try readText(&body) : nil))
        }
        guard let first = values.first, first.name == OptionChange.viewRetentionName,
            first.text == nil
        else {
            return try optionChange(of: values)
        }
        var change = try optionChange(of: Array(values.dropFirst()))
        change.allowsViewRetention = true
        return change
    }

    private static func optionChange(of values: [(name: String, text: String?)])
        throws(DatabaseError) -> OptionChange
    {
        if values.count == 1, let kind = IndexChange.Kind(rawValue: values[0].name) {
            guard let index = IndexChange(kind, text: values[0].text ?? "") else {
                throw undecodable("its index is invalid")
            }
            return OptionChange(index)
        }
        guard let change = try? OptionChange(values, table: "") else {
            throw undecodable("an option in it is unknown or repeated")
        }
        return change
    }

    /// A table's name and the columns of its key.
    private static func definition(
        _ text: ByteBuffer
    ) throws(DatabaseError) -> (name: String, primaryKey: [String]) {
        var text = text
        let name = try readText(&text)
        guard let keyCount = text.readInteger(endianness: .little, as: UInt16.self) else {
            throw undecodable("it ends before the primary key")
        }
        var primaryKey: [String] = []
        for _ in 0..<keyCount { primaryKey.append(try readText(&text)) }
        guard text.readableBytes == 0 else {
            throw undecodable("unknown fields follow its primary key")
        }
        return (name, primaryKey)
    }

    private static func transaction(
        _ prefix: Prefix, _ payload: ByteBuffer, _ attachments: [ByteBuffer]
    ) throws(DatabaseError) -> TransactionCommand {
        var writes: [WriteCommand] = []
        var truncations: [TransactionCommand.Truncation] = []
        let mayTruncate = prefix.layout & CommandFormat.truncatesFlag != 0
        let mayPark = prefix.parks
        var rest = try slice(payload, prefix.body)
        guard mayPark || prefix.sequence == 0,
            let own = rest.readSlice(
                length: mayPark ? Int(clamping: prefix.sequence) : rest.readableBytes)
        else { throw unknownField(in: prefix) }
        for write in try commands(in: own) {
            let bytes = ArrowBuffer(write)
            let prefix = try self.prefix(of: bytes)
            if mayTruncate, prefix.operation == .truncateTable {
                truncations.append(
                    .init(
                        tableID: prefix.tableID, newID: prefix.sequence == 0 ? nil : prefix.sequence
                    ))
                continue
            }
            if mayPark, prefix.hasPieces {
                writes.append(try parkedWrite(prefix, bytes))
                continue
            }
            guard prefix.isPlainWrite, prefix.operation != .merge
            else {
                throw undecodable("its transaction contains a command that is not a plain write")
            }
            writes.append(try self.write(prefix, bytes))
            writes[writes.count - 1].isExact = true
        }
        if mayPark { try assign(attachments, orInlined: rest, to: &writes) }
        return TransactionCommand(
            truncations: truncations, writes: writes, condition: prefix.condition,
            header: prefix.operation == .commit
                ? try CommitHeader(decoding: slice(payload, prefix.header)) : nil,
            positionLimits: PositionLimits(flags: prefix.layout))
    }

    private static func parkedWrite(_ prefix: Prefix, _ bytes: ArrowBuffer) throws(DatabaseError)
        -> WriteCommand
    {
        var write = try write(prefix, bytes)
        guard [.upsert, .delete].contains(prefix.operation), prefix.part == nil,
            prefix.condition == nil, prefix.text.isEmpty, prefix.body.isEmpty,
            BatchPieces.Summary(write.header) != nil, (1..<1 << 31).contains(prefix.sequence)
        else { throw unknownField(in: prefix) }
        (write.pieces, write.isParked, write.isExact) = ([], true, true)
        return write
    }

    /// Gives each parked write as many pieces as its `sequence` states. They stay empty if the pieces aren't at hand.
    ///
    /// - Parameter rest: follows the commit's own commands. It has the pieces in an archive, and the trailer in a proposal.
    private static func assign(
        _ attachments: [ByteBuffer], orInlined rest: ByteBuffer, to writes: inout [WriteCommand]
    ) throws(DatabaseError) {
        let count = writes.reduce(0) { $0 + ($1.isParked ? Int($1.sequence) : 0) }
        let isTrailer = RaftLinks.split(rest).map { $0.command.readableBytes == 0 } == true
        var pieces = (try isTrailer ? [] : commands(in: rest))[...] + attachments
        guard !pieces.isEmpty else { return }
        guard pieces.count == count else {
            throw undecodable("its writes have \(count) pieces instead of \(pieces.count)")
        }
        for position in writes.indices where writes[position].isParked {
            writes[position].pieces = Array(pieces.prefix(Int(writes[position].sequence)))
            pieces.removeFirst(Int(writes[position].sequence))
        }
    }

    /// The operation of a transaction's first write, without decoding the rest; nil if it has none.
    static func firstOperation(inTransaction payload: ByteBuffer) -> CommandOperation? {
        guard let prefix = try? prefix(of: ArrowBuffer(payload)),
            var body = try? slice(payload, prefix.body),
            body.readInteger(endianness: .little, as: UInt64.self) != nil
        else { return nil }
        return CommandFormat.operation(of: body)
    }

    /// The commands in the body of another one, each after its length.
    private static func commands(in body: ByteBuffer) throws(DatabaseError) -> [ByteBuffer] {
        var body = body
        var commands: [ByteBuffer] = []
        while let byteCount = body.readInteger(endianness: .little, as: UInt64.self) {
            guard let length = Int(exactly: byteCount),
                let command = body.readSlice(length: length),
                body.readSlice(length: CommandFormat.padding(after: length)) != nil
            else { throw undecodable("a command inside it is truncated") }
            commands.append(command)
        }
        guard body.readableBytes == 0 else { throw undecodable("a command inside it is truncated") }
        return commands
    }

    private static func redefineTable(
        _ prefix: Prefix, _ payload: ByteBuffer
    ) throws(DatabaseError) -> RedefineTableCommand {
        let (name, primaryKey) = try definition(slice(payload, prefix.text))
        var body = try slice(payload, prefix.body)
        guard let count = body.readInteger(endianness: .little, as: UInt64.self),
            count <= UInt64(body.readableBytes / 8)
        else { throw undecodable("it ends before its columns") }
        var sources: [Int?] = []
        for _ in 0..<count {
            let source = body.readInteger(endianness: .little, as: UInt64.self) ?? .max
            guard source == .max || source <= UInt32.max else { throw unknownField(in: prefix) }
            sources.append(Int(exactly: source))
        }
        var defaults: ArrowRecordBatch?
        do throws(ArrowError) {
            defaults = body.readableBytes == 0 ? nil : try ArrowRecordBatch(stream: body)
        } catch {
            throw undecodable("its defaults can't be read: \(error.message)", cause: error)
        }
        return RedefineTableCommand(
            tableID: prefix.tableID, name: name, primaryKey: primaryKey,
            schemaMessage: try slice(payload, prefix.header), sources: sources, defaults: defaults,
            isFollowed: prefix.isFollowed)
    }

    static func slice(
        _ payload: ByteBuffer, _ range: Range<Int>
    ) throws(DatabaseError) -> ByteBuffer {
        let start = payload.readerIndex + range.lowerBound
        guard let slice = payload.getSlice(at: start, length: range.count) else {
            throw undecodable("its parts extend beyond its end")
        }
        return slice
    }

    private static func readText(_ buffer: inout ByteBuffer) throws(DatabaseError) -> String {
        guard let count = buffer.readInteger(endianness: .little, as: UInt16.self),
            let slice = buffer.readSlice(length: Int(count)),
            let text = String(validating: slice.readableBytesView, as: UTF8.self)
        else { throw undecodable("a name in it is truncated or not UTF-8") }
        return text
    }

    private static func text(
        _ bytes: ArrowBuffer, _ range: Range<Int>
    ) throws(DatabaseError) -> String {
        let slice = bytes.slice(offset: range.lowerBound, count: range.count)
        let text = slice.withUnsafeBytes { String(validating: $0, as: UTF8.self) }
        guard let text else { throw undecodable("a name in it is not UTF-8") }
        return text
    }

    private static func load<Number: FixedWidthInteger & BitwiseCopyable>(
        _ bytes: ArrowBuffer, _ offset: Int, as type: Number.Type
    ) -> Number {
        bytes.load(type, at: offset / MemoryLayout<Number>.size)
    }

    private static func unknownField(in prefix: Prefix) -> DatabaseError {
        undecodable("its operation \(prefix.operation.name) has an unknown flag or field")
    }

    private static func undecodable(_ what: String, cause: ArrowError? = nil) -> DatabaseError {
        DatabaseError(.dataLoss, "the command can't be decoded: \(what)", cause: cause)
    }
}
