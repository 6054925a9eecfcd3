internal import MarbleArrow
internal import MarbleClient
internal import MarbleConnector
internal import MarbleFiles
internal import MarbleFlight

/// The rows that record a source's rejected messages (`docs/formats/kafka.md`).
struct ErrorTable: Sendable {
    static let requiredFields: [ArrowField] =
        RejectedRows.fields
    /// The tables of release 0.4.0 lack these columns.
    static let headerFields: [ArrowField] = [
        ArrowField("key_schema_id", .binary), ArrowField("value_schema_id", .binary),
    ]
    static let schema: ArrowSchema = ArrowSchema(requiredFields + headerFields)
    /// By the table's format, this prefix of `reason` excludes a row from replays.
    static let superseded: String = "superseded: "

    let target: ConnectorClient
    let options: KafkaOptions

    /// Returns the columns to write. Without the permission to add those for headers, the headers are not stored.
    func columns(of existing: ArrowSchema, for batch: MessageBatch) async throws -> [Int] {
        guard batch.messages.contains(where: { $0.keySchema ?? $0.valueSchema != nil }) else {
            return Array(Self.requiredFields.indices)
        }
        do {
            for field in Self.headerFields where existing.index(of: field.name) == nil {
                try await target.run(
                    "ALTER TABLE \(name) ADD COLUMN IF NOT EXISTS \(field.name) BLOB")
            }
        } catch  where !ConnectorError(classifying: error).isTransient {
            return Array(Self.requiredFields.indices)
        }
        return Array(Self.schema.fields.indices)
    }

    func rows(_ rejections: [Int: String], of batch: MessageBatch) throws -> ArrowRecordBatch {
        func bytes(_ range: Range<Int>?) -> ArrowValue {
            range.map { .bytes(Array(batch.bytes[$0])) } ?? .null
        }
        var builder = ArrowRecordBatchBuilder(schema: Self.schema)
        for (index, reason) in rejections.sorted(by: { $0.key < $1.key }) {
            let message = batch.messages[index]
            var values: [ArrowValue] = [.text(options.name), .text(options.topic)]
            values += MetadataColumn.allCases.map { $0.value(of: message, in: batch) }
            values += [
                bytes(message.value),
                .text(String(reason.unicodeScalars.prefix(RejectedRows.reasonLengthMax))),
            ]
            values += [bytes(message.keySchema), bytes(message.valueSchema)]
            for (column, value) in zip(builder.columns, values) { column.append(value) }
        }
        return try builder.makeBatch()
    }

    // MARK: Replays

    /// The messages to replay, divided into batches. Partitions keep their order, and are merged by time.
    func pages(before checkpoint: KafkaCheckpoint) async throws -> [[MessagePlace]] {
        let result = try await target.run(
            """
            SELECT _partition, _offset, max(coalesce(octet_length(value), 0) + coalesce(octet_length(_key), 0)) \
            FROM \(name) WHERE \(isReplayable) GROUP BY 1, 2 \
            ORDER BY max(max(_timestamp)) OVER (PARTITION BY _partition ORDER BY _offset) NULLS FIRST, 1, 2
            """)
        var (pages, byteCount): ([[MessagePlace]], Int64) = ([], .max)
        for rows in result {
            for row in 0..<rows.rowCount {
                guard let place = Self.place(row, of: rows), checkpoint.hasRead(place),
                    case .int(let size) = rows.columns[2].value(at: row)
                else { continue }
                if byteCount >= MessageBatch.byteCountMax
                    || pages.last?.count == MessageBatch.messageCountMax
                {
                    pages.append([])
                    byteCount = 0
                }
                pages[pages.count - 1].append(place)
                byteCount += size
            }
        }
        return pages
    }

    func messages(at page: [MessagePlace]) async throws -> MessageBatch {
        var batch = MessageBatch()
        var found: [MessagePlace: MessageBatch.Message] = [:]
        for rows in try await target.run(
            "SELECT * REPLACE (epoch_ms(_timestamp) AS _timestamp) FROM \(name) WHERE \(condition(for: page))"
        ) {
            for row in 0..<rows.rowCount {
                func store(_ column: String) -> Range<Int>? {
                    guard case .bytes(let bytes)? = rows.column(column)?.value(at: row) else {
                        return nil
                    }
                    return batch.store(bytes)
                }
                guard let place = Self.place(row, of: rows) else { continue }
                let (key, value) = (store("_key"), store("value"))
                var message = MessageBatch.Message(
                    partition: place.partition, offset: place.offset, key: key, value: value,
                    keySchema: store("key_schema_id"), valueSchema: store("value_schema_id"),
                    isTruncated: max(key?.count ?? 0, value?.count ?? 0)
                        >= MessageBatch.partByteCountMax)
                if case .int(let time)? = rows.column("_timestamp")?.value(at: row),
                    MessageBatch.timestamps.contains(time)
                {
                    message.timestamp = time
                }
                found[place] = message
            }
        }
        batch.messages = page.compactMap { found[$0] }
        return batch
    }

    /// Deletes consecutive messages, in the open transaction.
    func delete(_ places: [MessagePlace]) async throws {
        try await target.run(
            "DELETE FROM \(name) WHERE \(condition(for: places))")
    }

    /// A new source reads again what a removed one of its name has rejected, so a replay would repeat those messages.
    func supersedeRows(from checkpoint: KafkaCheckpoint, in commit: SourceCommit) async throws {
        let request = ReadRequest.table(
            options.errorTable, columns: ["source"], where: isOwn, limit: 1)
        var rowCount = 0
        for try await rows in try await target.client.doGet(request.ticket()).batches {
            rowCount += rows.rowCount
        }
        guard rowCount > 0 else { return }
        try await commit.flush()
        try await target.run(
            """
            UPDATE \(name) SET reason = '\(Self.superseded)the source started over; ' || reason \
            WHERE \(isReplayable) AND _offset >= \(checkpoint.partitions.map(\.next))[_partition + 1]
            """)
    }

    private var name: String { options.errorTable.identifier }
    private var isOwn: String {
        "source = \(options.name.literal) AND topic = \(options.topic.literal)"
    }
    private var isReplayable: String {
        "\(isOwn) AND coalesce(reason, '') NOT LIKE '\(Self.superseded)%'"
    }

    private func condition(for places: [MessagePlace]) -> String {
        let ranges = Dictionary(grouping: places, by: \.partition).map {
            "_partition = \($0) AND _offset BETWEEN \($1[0].offset) AND \($1[$1.count - 1].offset)"
        }
        // The node skips files by the overall range.
        let offsets = places.map(\.offset)
        return
            "\(isReplayable) AND _offset BETWEEN \(offsets.min() ?? 0) AND \(offsets.max() ?? 0) AND (\(ranges.joined(separator: " OR ")))"
    }

    private static func place(_ row: Int, of rows: ArrowRecordBatch) -> MessagePlace? {
        guard case .int(let partition)? = rows.column("_partition")?.value(at: row),
            case .int(let offset)? = rows.column("_offset")?.value(at: row)
        else { return nil }
        return MessagePlace(partition: Int(partition), offset: offset)
    }
}
