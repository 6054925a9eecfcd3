import MarbleArrow
import MarbleArrowNIO
import MarbleStore
import NIOCore

/// Writes commands. The caller has checked that counts fit into their fields.
enum CommandEncoder {
    /// One copy of the client's bytes, into one buffer, which has room for `spareByteCount` more.
    static func write(
        operation: CommandOperation, layout: BatchLayout, tableID: UInt64, options: WriteOptions,
        rowCount: Int, header: ByteBuffer, body: ByteBuffer, spareByteCount: Int = 0
    ) -> ByteBuffer {
        let textByteCount = options.session?.utf8.count ?? 0
        var buffer = prefix(
            operation: operation,
            layout: layout.rawValue
                | (options.retriesRefused ? CommandFormat.retriesRefusedFlag : 0)
                | (options.hasPieces ? CommandFormat.piecesFlag : 0),
            tableID: tableID, sequence: options.sequence, streamID: options.streamID,
            part: options.part,
            condition: options.condition, columns: layout.columnWords,
            rowCount: rowCount, headerByteCount: header.readableBytes,
            textByteCount: textByteCount, bodyByteCount: body.readableBytes + spareByteCount)
        if let session = options.session {
            buffer.writeString(session)
            pad(&buffer, after: textByteCount)
        }
        append(header: header, body: body, to: &buffer)
        return buffer
    }

    /// A write of rows that have the table's columns.
    static func write(
        _ operation: CommandOperation, _ rows: ArrowRecordBatch, to table: Table,
        sequence: UInt64 = 0
    ) -> ByteBuffer {
        write(
            operation, ArrowIPC.encodeRecordBatch(rows), rowCount: rows.rowCount,
            tableID: table.writeID, sequence: sequence)
    }

    /// The same for encoded rows, whose buffers it copies once.
    static func write(
        _ operation: CommandOperation, _ rows: ArrowEncodedRecordBatch, rowCount: Int,
        tableID: UInt64, sequence: UInt64 = 0
    ) -> ByteBuffer {
        var buffer: ByteBuffer = prefix(
            operation: operation, layout: BatchLayout.allColumns.rawValue, tableID: tableID,
            sequence: sequence, rowCount: rowCount, headerByteCount: rows.header.count,
            textByteCount: 0, bodyByteCount: rows.bodyByteCount)
        buffer.writeBytes(rows.header)
        pad(&buffer, after: rows.header.count)
        for segment in rows.segments { segment.withUnsafeBytes { _ = buffer.writeBytes($0) } }
        return buffer
    }

    /// Appends an Arrow message in one step, because this runs for every batch.
    private static func append(header: ByteBuffer, body: ByteBuffer, to buffer: inout ByteBuffer) {
        let bodyStart: Int =
            header.readableBytes + CommandFormat.padding(after: header.readableBytes)
        let end: Int = bodyStart + body.readableBytes
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: end) { target in
            header.withUnsafeReadableBytes { target.copyMemory(from: $0) }
            for position in header.readableBytes..<bodyStart { target[position] = 0 }
            body.withUnsafeReadableBytes {
                UnsafeMutableRawBufferPointer(rebasing: target[bodyStart...]).copyMemory(from: $0)
            }
            return end
        }
    }

    static func createTable(_ definition: TableDefinition, ifNotExists: Bool) -> ByteBuffer {
        let operation: CommandOperation =
            definition.options.declaresWatermark
            ? .createTableWithWatermark
            : definition.options.declaresVersions
                ? .createTableWithVersions
                : definition.options.declaresConstraints
                    ? .createTableWithConstraints
                    : definition.options.areDeclared
                        ? .createTableWithOptions
                        : definition.partitioning == nil ? .createTable : .createPartitionedTable
        return encode(
            operation, id: UInt64(definition.partitioning?.keyMask ?? 0),
            number: UInt64(definition.partitioning?.shardCount ?? 0),
            layout: ifNotExists ? CommandFormat.ifNotExistsFlag : 0, text: text(of: definition),
            header: definition.schemaMessage,
            body: definition.partitioning?.rowHash.map(RowHashRecord.encode))
    }

    private static func text(of definition: TableDefinition) -> ByteBuffer {
        var text = ByteBuffer()
        text.writeText(definition.name)
        text.writeInteger(UInt16(definition.primaryKey.count), endianness: .little)
        for column in definition.primaryKey { text.writeText(column) }
        return text
    }

    static func prepareCommit(_ staged: [StagedRowsReference]) -> ByteBuffer {
        encode(.prepareCommit, header: CommitHeader(staged: staged).encoded)
    }

    static func dropTable(name: String) -> ByteBuffer {
        encode(.dropTable, text: ByteBuffer(string: name))
    }

    static func publishTable(_ command: PublishTableCommand) -> ByteBuffer {
        encode(
            .publishTable, id: command.tableID,
            layout: (command.isReplacing ? CommandFormat.replacesFlag : 0)
                | flag(isFollowed: command.isFollowed),
            text: ByteBuffer(string: command.name))
    }

    private static func flag(isFollowed: Bool) -> UInt8 {
        isFollowed ? CommandFormat.followedFlag : 0
    }

    static func changeObject(
        _ change: ObjectChange, positionLimits: PositionLimits = .shared, isFollowed: Bool = false
    )
        -> ByteBuffer
    {
        let (layout, body): (UInt8, String) =
            switch change {
            case .define(let object, let isReplacing):
                (isReplacing ? CommandFormat.replacesFlag : 0, object.definition)
            case .drop(_, _, let isCascading): (isCascading ? CommandFormat.cascadesFlag : 0, "")
            case .renameView(_, let other): (0, other)
            }
        let (kind, name): (CatalogObject.Kind, String) = change.subject
        return encode(
            change.operation, number: UInt64(kind.rawValue),
            layout: layout | positionLimits.flag | flag(isFollowed: isFollowed),
            text: ByteBuffer(string: name), body: ByteBuffer(string: body))
    }

    /// - Parameter operation: `alterTable` or `addColumns`.
    static func alterTable(
        id: UInt64, schemaMessage: ByteBuffer, as operation: CommandOperation = .alterTable
    ) -> ByteBuffer {
        encode(operation, id: id, header: schemaMessage)
    }

    static func pin(_ command: PinCommand) -> ByteBuffer {
        let milliseconds = UInt64(max(command.duration / .milliseconds(1), 0))
        return encode(
            .pin, id: command.index ?? 0, number: milliseconds, layout: command.purpose.rawValue)
    }

    static func unpin(_ index: UInt64) -> ByteBuffer { encode(.unpin, id: index) }

    static func compactTable(id: UInt64) -> ByteBuffer { encode(.compactTable, id: id) }

    static func compactUnkeyedTable(id: UInt64) -> ByteBuffer {
        encode(.compactUnkeyedTable, id: id)
    }

    static func sealTable(id: UInt64) -> ByteBuffer { encode(.sealTable, id: id) }

    static func truncateTable(id: UInt64) -> ByteBuffer { encode(.truncateTable, id: id) }

    /// - Parameter writes: commands of writes.
    static func transaction(
        _ writes: [ByteBuffer], rowCount: Int, condition: WriteCondition?,
        truncations: [TransactionCommand.Truncation] = [], removesRows: Bool = false,
        header: CommitHeader? = nil, positionLimits: PositionLimits = .shared, parks: Bool = false
    ) -> ByteBuffer {
        let header: ByteBuffer? = header?.encoded
        let writes =
            truncations.map { encode(.truncateTable, id: $0.tableID, number: $0.newID ?? 0) }
            + writes
        let byteCount = writes.reduce(0) { $0 + $1.readableBytes + 2 * CommandFormat.alignment }
        let ownByteCount = writes.reduce(0) {
            $0 + 8 + $1.readableBytes + CommandFormat.padding(after: $1.readableBytes)
        }
        var buffer = prefix(
            operation: header == nil ? .transaction : .commit,
            layout: (truncations.isEmpty ? 0 : CommandFormat.truncatesFlag)
                | (removesRows ? CommandFormat.removesFlag : 0) | positionLimits.flag
                | (parks ? CommandFormat.parksFlag : 0),
            tableID: 0, sequence: parks ? UInt64(ownByteCount) : 0,
            condition: condition ?? WriteCondition(index: 0, tableIDs: []), rowCount: rowCount,
            headerByteCount: header?.readableBytes ?? 0, textByteCount: 0, bodyByteCount: byteCount)
        if let header { writePadded(header, to: &buffer) }
        for write in writes {
            buffer.writeInteger(UInt64(write.readableBytes), endianness: .little)
            writePadded(write, to: &buffer)
        }
        return buffer
    }

    /// - Parameter operation: `redefineTable` or `changeColumns`.
    static func redefineTable(
        id: UInt64, _ definition: TableDefinition, sources: [Int?], defaults: ByteBuffer,
        as operation: CommandOperation = .redefineTable, isFollowed: Bool = false
    ) -> ByteBuffer {
        var buffer: ByteBuffer = encode(
            operation, id: id, layout: flag(isFollowed: isFollowed), text: text(of: definition),
            header: definition.schemaMessage)
        buffer.writeInteger(UInt64(sources.count), endianness: .little)
        for source in sources {
            buffer.writeInteger(source.map { UInt64($0) } ?? .max, endianness: .little)
        }
        buffer.writeImmutableBuffer(defaults)
        return buffer
    }

    static func checked(_ command: ByteBuffer, verdict: ByteBuffer) -> ByteBuffer {
        encode(.checked, header: verdict, body: command)
    }

    static func timed(
        _ command: ByteBuffer, at time: CommitTime, mayOpenTail: Bool = false,
        mayOmitColumns: Bool = false
    )
        -> ByteBuffer
    {
        encode(
            .timed, number: UInt64(bitPattern: time.microseconds),
            layout: (mayOpenTail ? CommandFormat.opensTailFlag : 0)
                | (mayOmitColumns ? CommandFormat.omitsColumnsFlag : 0), body: command)
    }

    static func expireChanges(_ command: ExpireChangesCommand) -> ByteBuffer {
        encode(.expireChanges, id: command.journalID, number: command.index)
    }

    static func holdChanges(_ command: HoldCommand) -> ByteBuffer {
        encode(.holdChanges, body: command.body)
    }

    static func setLayout(_ layout: ShardLayout) -> ByteBuffer {
        encode(.setLayout, id: UInt64(layout.shardCount), number: UInt64(layout.splitCount))
    }

    static func setMemtableScale(_ scale: MemtableScale) -> ByteBuffer {
        encode(.setMemtableScale, number: UInt64(scale.numerator))
    }

    static func adoptShards(_ shards: UInt64, nodeID: UInt64) -> ByteBuffer {
        encode(.adoptShards, id: shards, number: nodeID)
    }

    static func partitionTable(_ command: PartitionTableCommand) -> ByteBuffer {
        encode(
            .partitionTable, id: command.tableID, number: UInt64(command.partitioning.keyMask),
            rowCount: command.partitioning.shardCount, header: command.schemaMessage)
    }

    static func setOptions(
        id: UInt64, _ change: OptionChange, as operation: CommandOperation = .setOptions
    ) -> ByteBuffer {
        var body = ByteBuffer()
        if change.allowsViewRetention {
            body.writeText(OptionChange.viewRetentionName)
            body.writeInteger(UInt8(0))
        }
        for name in TableOptions.Name.allCases
        where change.set[name] != nil || change.reset.contains(name) {
            body.writeText(name.rawValue)
            body.writeInteger(UInt8(change.set[name] == nil ? 0 : 1))
            if let text = change.set[name] { body.writeText(text) }
        }
        if let index = change.index {
            body.writeText(index.kind.rawValue)
            body.writeInteger(UInt8(1))
            body.writeText(index.json)
        }
        return encode(operation, id: id, body: body)
    }

    static func expireRows(id: UInt64, at time: CommitTime) -> ByteBuffer {
        encode(.expireRows, id: id, number: UInt64(bitPattern: time.microseconds))
    }

    static func advanceWatermark(id: UInt64, to time: CommitTime) -> ByteBuffer {
        encode(.advanceWatermark, id: id, number: UInt64(bitPattern: time.microseconds))
    }

    static func rewriteRuns(_ runs: [RunAddress], id: UInt64) -> ByteBuffer {
        var buffer = encode(.rewriteRuns, id: id)
        for run in runs {
            buffer.writeMultipleIntegers(UInt64(run.shard), run.runID, endianness: .little)
        }
        return buffer
    }

    /// A command without a stream or a condition. Its body comes last and has no length, so the caller may append to it.
    private static func encode(
        _ operation: CommandOperation, id: UInt64 = 0, number: UInt64 = 0, layout: UInt8 = 0,
        rowCount: Int = 0,
        text: ByteBuffer? = nil, header: ByteBuffer? = nil, body: ByteBuffer? = nil
    ) -> ByteBuffer {
        var buffer: ByteBuffer = prefix(
            operation: operation, layout: layout, tableID: id, sequence: number, rowCount: rowCount,
            headerByteCount: header?.readableBytes ?? 0, textByteCount: text?.readableBytes ?? 0,
            bodyByteCount: body?.readableBytes ?? 0)
        if let text { writePadded(text, to: &buffer) }
        if let header { writePadded(header, to: &buffer) }
        if let body { buffer.writeImmutableBuffer(body) }
        return buffer
    }

    private static func prefix(
        operation: CommandOperation, layout: UInt8, tableID: UInt64, sequence: UInt64,
        streamID: UInt64? = nil, part: BatchPart? = nil, condition: WriteCondition? = nil,
        columns: [UInt64] = [], rowCount: Int, headerByteCount: Int,
        textByteCount: Int, bodyByteCount: Int
    ) -> ByteBuffer {
        let capacity =
            CommandFormat.prefixByteCount + CommandFormat.streamByteCount
            + CommandFormat.partByteCount + (condition?.byteCount ?? 0) + 8 * columns.count
            + textByteCount
            + headerByteCount + bodyByteCount
            + 2 * CommandFormat.alignment
        var buffer = ByteBufferAllocator().buffer(capacity: capacity)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity) { bytes in
            func store<Number: FixedWidthInteger & BitwiseCopyable>(
                _ number: Number, at offset: Int
            ) {
                bytes.storeBytes(of: number.littleEndian, toByteOffset: offset, as: Number.self)
            }
            bytes[CommandFormat.versionOffset] =
                condition != nil
                ? CommandFormat.conditionVersion
                : streamID == nil ? CommandFormat.version : CommandFormat.streamVersion
            bytes[CommandFormat.operationOffset] = operation.rawValue
            bytes[CommandFormat.layoutOffset] = layout
            bytes[CommandFormat.partOffset] = part?.role.rawValue ?? 0
            store(UInt32(headerByteCount), at: CommandFormat.headerByteCountOffset)
            store(tableID, at: CommandFormat.tableIDOffset)
            store(sequence, at: CommandFormat.sequenceOffset)
            store(UInt32(rowCount), at: CommandFormat.rowCountOffset)
            store(UInt32(textByteCount), at: CommandFormat.textByteCountOffset)
            guard streamID != nil || condition != nil else { return CommandFormat.prefixByteCount }
            store(streamID ?? 0, at: CommandFormat.streamOffset)
            return CommandFormat.prefixByteCount + CommandFormat.streamByteCount
        }
        if let part {
            buffer.writeMultipleIntegers(part.number, UInt32(0), endianness: .little)
        }
        if let condition {
            buffer.writeMultipleIntegers(
                condition.index, UInt64(condition.tableIDs.count), endianness: .little)
            for id in condition.tableIDs { buffer.writeInteger(id, endianness: .little) }
        }
        for word in columns { buffer.writeInteger(word, endianness: .little) }
        return buffer
    }

    private static func writePadded(_ bytes: ByteBuffer, to buffer: inout ByteBuffer) {
        buffer.writeImmutableBuffer(bytes)
        pad(&buffer, after: bytes.readableBytes)
    }

    static func pad(_ buffer: inout ByteBuffer, after byteCount: Int) {
        let count: Int = CommandFormat.padding(after: byteCount)
        if count > 0 { buffer.writeRepeatingByte(0, count: count) }
    }
}
