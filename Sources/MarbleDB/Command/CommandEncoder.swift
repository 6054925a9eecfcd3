import MarbleStore
import NIOCore

/// Writes commands. The caller has checked that counts fit into their fields.
enum CommandEncoder {
    /// One copy of the client's bytes, into one buffer.
    static func write(
        operation: CommandOperation, layout: BatchLayout, tableID: UInt64, options: WriteOptions,
        rowCount: Int, header: ByteBuffer, body: ByteBuffer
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
            textByteCount: textByteCount, bodyByteCount: body.readableBytes)
        if let session = options.session {
            buffer.writeString(session)
            pad(&buffer, after: textByteCount)
        }
        append(header: header, body: body, to: &buffer)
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

    /// A piece up to its body, with room for that.
    static func piece(
        ofShard shard: Int, operation: CommandOperation, layout: BatchLayout, tableID: UInt64,
        rowCount: Int, header: ByteBuffer, bodyByteCount: Int
    ) -> ByteBuffer {
        var buffer = prefix(
            operation: operation, layout: layout.rawValue, tableID: tableID,
            sequence: UInt64(shard), columns: layout.columnWords, rowCount: rowCount,
            headerByteCount: header.readableBytes,
            textByteCount: 0, bodyByteCount: bodyByteCount)
        buffer.writeImmutableBuffer(header)
        pad(&buffer, after: header.readableBytes)
        return buffer
    }

    static func createTable(_ definition: TableDefinition, ifNotExists: Bool) -> ByteBuffer {
        let text = text(of: definition)
        var buffer = prefix(
            operation: definition.options.declaresConstraints
                ? .createTableWithConstraints
                : definition.options.areDeclared
                    ? .createTableWithOptions
                    : definition.partitioning == nil ? .createTable : .createPartitionedTable,
            layout: ifNotExists ? CommandFormat.ifNotExistsFlag : 0,
            tableID: UInt64(definition.partitioning?.keyMask ?? 0),
            sequence: UInt64(definition.partitioning?.shardCount ?? 0), rowCount: 0,
            headerByteCount: definition.schemaMessage.readableBytes,
            textByteCount: text.readableBytes, bodyByteCount: 0)
        buffer.writeImmutableBuffer(text)
        pad(&buffer, after: text.readableBytes)
        buffer.writeImmutableBuffer(definition.schemaMessage)
        pad(&buffer, after: definition.schemaMessage.readableBytes)
        return buffer
    }

    private static func text(of definition: TableDefinition) -> ByteBuffer {
        var text = ByteBuffer()
        writeText(definition.name, to: &text)
        text.writeInteger(UInt16(definition.primaryKey.count), endianness: .little)
        for column in definition.primaryKey { writeText(column, to: &text) }
        return text
    }

    static func dropTable(name: String) -> ByteBuffer {
        var buffer = prefix(
            operation: .dropTable, layout: 0, tableID: 0, sequence: 0, rowCount: 0,
            headerByteCount: 0, textByteCount: name.utf8.count, bodyByteCount: 0)
        buffer.writeString(name)
        pad(&buffer, after: name.utf8.count)
        return buffer
    }

    static func publishTable(_ command: PublishTableCommand) -> ByteBuffer {
        let textByteCount = command.name.utf8.count
        var buffer = prefix(
            operation: .publishTable, layout: command.isReplacing ? CommandFormat.replacesFlag : 0,
            tableID: command.tableID, sequence: 0, rowCount: 0, headerByteCount: 0,
            textByteCount: textByteCount, bodyByteCount: 0)
        buffer.writeString(command.name)
        pad(&buffer, after: textByteCount)
        return buffer
    }

    static func changeObject(_ change: ObjectChange) -> ByteBuffer {
        let (layout, body): (UInt8, String) =
            switch change {
            case .define(let object, let isReplacing):
                (isReplacing ? CommandFormat.replacesFlag : 0, object.definition)
            case .drop(_, _, let isCascading): (isCascading ? CommandFormat.cascadesFlag : 0, "")
            case .renameView(_, let other): (0, other)
            }
        let (kind, name): (CatalogObject.Kind, String) = change.subject
        var buffer: ByteBuffer = prefix(
            operation: change.operation, layout: layout, tableID: 0,
            sequence: UInt64(kind.rawValue), rowCount: 0, headerByteCount: 0,
            textByteCount: name.utf8.count, bodyByteCount: body.utf8.count)
        buffer.writeString(name)
        pad(&buffer, after: name.utf8.count)
        buffer.writeString(body)
        return buffer
    }

    /// - Parameter operation: `alterTable` or `addColumns`.
    static func alterTable(
        id: UInt64, schemaMessage: ByteBuffer, as operation: CommandOperation = .alterTable
    ) -> ByteBuffer {
        var buffer = prefix(
            operation: operation, layout: 0, tableID: id, sequence: 0, rowCount: 0,
            headerByteCount: schemaMessage.readableBytes, textByteCount: 0, bodyByteCount: 0)
        buffer.writeImmutableBuffer(schemaMessage)
        pad(&buffer, after: schemaMessage.readableBytes)
        return buffer
    }

    static func pin(_ command: PinCommand) -> ByteBuffer {
        let milliseconds = UInt64(max(command.duration / .milliseconds(1), 0))
        return bare(
            .pin, id: command.index ?? 0, number: milliseconds, layout: command.purpose.rawValue)
    }

    static func unpin(_ index: UInt64) -> ByteBuffer { bare(.unpin, id: index) }

    static func compactTable(id: UInt64) -> ByteBuffer { bare(.compactTable, id: id) }

    static func compactUnkeyedTable(id: UInt64) -> ByteBuffer { bare(.compactUnkeyedTable, id: id) }

    static func truncateTable(id: UInt64) -> ByteBuffer { bare(.truncateTable, id: id) }

    /// - Parameter writes: commands of writes.
    static func transaction(
        _ writes: [ByteBuffer], rowCount: Int, condition: WriteCondition?,
        truncations: [TransactionCommand.Truncation] = [], removesRows: Bool = false
    ) -> ByteBuffer {
        let writes =
            truncations.map { bare(.truncateTable, id: $0.tableID, number: $0.newID ?? 0) } + writes
        let byteCount = writes.reduce(0) { $0 + $1.readableBytes + 2 * CommandFormat.alignment }
        var buffer = prefix(
            operation: .transaction,
            layout: (truncations.isEmpty ? 0 : CommandFormat.truncatesFlag)
                | (removesRows ? CommandFormat.removesFlag : 0),
            tableID: 0, sequence: 0,
            condition: condition ?? WriteCondition(index: 0, tableIDs: []), rowCount: rowCount,
            headerByteCount: 0, textByteCount: 0, bodyByteCount: byteCount)
        for write in writes {
            buffer.writeInteger(UInt64(write.readableBytes), endianness: .little)
            buffer.writeImmutableBuffer(write)
            pad(&buffer, after: write.readableBytes)
        }
        return buffer
    }

    /// - Parameter operation: `redefineTable` or `changeColumns`.
    static func redefineTable(
        id: UInt64, _ definition: TableDefinition, sources: [Int?], defaults: ByteBuffer,
        as operation: CommandOperation = .redefineTable
    ) -> ByteBuffer {
        let text = text(of: definition)
        let bodyByteCount = 8 * sources.count + defaults.readableBytes
        var buffer = prefix(
            operation: operation, layout: 0, tableID: id, sequence: 0, rowCount: 0,
            headerByteCount: definition.schemaMessage.readableBytes,
            textByteCount: text.readableBytes, bodyByteCount: bodyByteCount)
        buffer.writeImmutableBuffer(text)
        pad(&buffer, after: text.readableBytes)
        buffer.writeImmutableBuffer(definition.schemaMessage)
        pad(&buffer, after: definition.schemaMessage.readableBytes)
        buffer.writeInteger(UInt64(sources.count), endianness: .little)
        for source in sources {
            buffer.writeInteger(source.map { UInt64($0) } ?? .max, endianness: .little)
        }
        buffer.writeImmutableBuffer(defaults)
        return buffer
    }

    static func checked(_ command: ByteBuffer, verdict: ByteBuffer) -> ByteBuffer {
        var buffer = prefix(
            operation: .checked, layout: 0, tableID: 0, sequence: 0, rowCount: 0,
            headerByteCount: verdict.readableBytes, textByteCount: 0,
            bodyByteCount: command.readableBytes)
        buffer.writeImmutableBuffer(verdict)
        pad(&buffer, after: verdict.readableBytes)
        buffer.writeImmutableBuffer(command)
        return buffer
    }

    static func timed(_ command: ByteBuffer, at time: CommitTime) -> ByteBuffer {
        var buffer = prefix(
            operation: .timed, layout: 0, tableID: 0,
            sequence: UInt64(bitPattern: time.microseconds), rowCount: 0, headerByteCount: 0,
            textByteCount: 0, bodyByteCount: command.readableBytes)
        buffer.writeImmutableBuffer(command)
        return buffer
    }

    static func expireChanges(_ command: ExpireChangesCommand) -> ByteBuffer {
        bare(.expireChanges, id: command.journalID, number: command.index)
    }

    static func setLayout(_ layout: ShardLayout) -> ByteBuffer {
        bare(.setLayout, id: UInt64(layout.shardCount), number: UInt64(layout.splitCount))
    }

    static func adoptShards(_ shards: UInt64, nodeID: UInt64) -> ByteBuffer {
        bare(.adoptShards, id: shards, number: nodeID)
    }

    static func partitionTable(_ command: PartitionTableCommand) -> ByteBuffer {
        let schema = command.schemaMessage
        var buffer = prefix(
            operation: .partitionTable, layout: 0, tableID: command.tableID,
            sequence: UInt64(command.partitioning.keyMask),
            rowCount: command.partitioning.shardCount, headerByteCount: schema.readableBytes,
            textByteCount: 0, bodyByteCount: 0)
        buffer.writeImmutableBuffer(schema)
        pad(&buffer, after: schema.readableBytes)
        return buffer
    }

    static func setOptions(id: UInt64, _ change: OptionChange) -> ByteBuffer {
        var body = ByteBuffer()
        for name in TableOptions.Name.allCases
        where change.set[name] != nil || change.reset.contains(name) {
            writeText(name.rawValue, to: &body)
            body.writeInteger(UInt8(change.set[name] == nil ? 0 : 1))
            if let text = change.set[name] { writeText(text, to: &body) }
        }
        if let index = change.index {
            writeText(index.kind.rawValue, to: &body)
            body.writeInteger(UInt8(1))
            writeText(index.json, to: &body)
        }
        var buffer = bare(.setOptions, id: id)
        buffer.writeImmutableBuffer(body)
        return buffer
    }

    static func expireRows(id: UInt64, at time: CommitTime) -> ByteBuffer {
        bare(.expireRows, id: id, number: UInt64(bitPattern: time.microseconds))
    }

    static func rewriteRuns(_ runs: [RunAddress], id: UInt64) -> ByteBuffer {
        var buffer = bare(.rewriteRuns, id: id)
        for run in runs {
            buffer.writeMultipleIntegers(UInt64(run.shard), run.runID, endianness: .little)
        }
        return buffer
    }

    /// A command that is said by its fixed fields.
    private static func bare(
        _ operation: CommandOperation, id: UInt64, number: UInt64 = 0, layout: UInt8 = 0
    ) -> ByteBuffer {
        prefix(
            operation: operation, layout: layout, tableID: id, sequence: number, rowCount: 0,
            headerByteCount: 0, textByteCount: 0, bodyByteCount: 0)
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

    private static func pad(_ buffer: inout ByteBuffer, after byteCount: Int) {
        let count: Int = CommandFormat.padding(after: byteCount)
        if count > 0 { buffer.writeRepeatingByte(0, count: count) }
    }

    private static func writeText(_ text: String, to buffer: inout ByteBuffer) {
        buffer.writeInteger(UInt16(text.utf8.count), endianness: .little)
        buffer.writeString(text)
    }
}
