internal import MarbleArrow
internal import MarbleDB
internal import MarbleFiles
internal import MarbleFlight

/// Converts the body of a request for a table as it is defined now. It does no I/O.
struct UploadRows {
    enum Outcome {
        case rows(ImportBody.Rows, rejections: [JSONEvents.Rejection])
        /// The rows need these types. The error applies if the table can't get them.
        case needsWidening([ArrowField], (any Error)?)
    }

    let request: UploadRequest
    let body: ImportBody
    let known: TableDescription?
    /// False once the table has been widened as far as it can be.
    let mayWiden: Bool
    /// Since the Unix epoch.
    let microseconds: Int64

    /// The cluster's own refusal would have the status 429, which senders retry forever.
    private static let columnCountMax: Int = 1000

    private var addsColumns: Bool {
        known?.options.addsColumns ?? (request.parameters["add_columns"] == "true")
    }

    func outcome() async throws -> Outcome {
        guard !request.isRaw else {
            let row = RawRow(request: request, body: body, microseconds: microseconds)
            return try finished(ImportBody.Rows(batch: row.batch(for: known?.schema), notes: []))
        }
        var options = try request.importOptions()
        options.createsEvolvingTable = known == nil && addsColumns
        var body = body
        if request.readsEvents {
            options = try options.requiringJSON(for: "rows, error_table and ignore_unknown_fields")
            let events = try JSONEvents(body.bytes, member: request.parameters["rows"])
            if try request.ignoresUnknownFields || request.errorTable != nil {
                return try await screened(events, options)
            }
            body = ImportBody(lines: events.lines)
        }
        do {
            return try await finished(
                body.rows(options: options, table: table(known?.schema.fields)))
        } catch let
            error as FileError
        {
            guard
                let wider = try await body.widening(
                    options: options, table: table(known?.schema.fields))
            else {
                throw error
            }
            // A request that fails anyway must not change the table.
            _ = try await body.rows(options: options, table: wider.table)
            guard mayWiden else { throw error }
            return .needsWidening(wider.changed, error)
        }
    }

    private func screened(_ events: JSONEvents, _ options: ImportOptions) async throws -> Outcome {
        let ignores = try request.ignoresUnknownFields
        let old = known?.schema.fields ?? []
        // A new table takes its columns from the first request in any case.
        let converter = JSONRowConverter(
            options: options, ignoresUnknownFields: ignores && known != nil
        )
        .typingByValues(addsColumns)
        let key = known?.primaryKey ?? ImportTable.columns(ofKey: request.parameters["key"] ?? "")
        var screening = try events.screened(
            by: converter, for: old, key: key, evolves: known == nil || addsColumns)
        let wider = zip(screening.fields, old).filter { $0 != $1 }.map(\.0)
        if !wider.isEmpty, !mayWiden {
            screening = try events.screened(
                by: converter, for: old + screening.fields.dropFirst(old.count), key: key,
                evolves: false)
        }
        if request.errorTable == nil, let first = screening.rejections.first {
            throw FileError("the body, row \(first.number): \(first.reason)")
        }
        if !wider.isEmpty, mayWiden { return .needsWidening(wider, nil) }
        guard known != nil || !screening.lines.isEmpty else {
            return .rows(
                ImportBody.Rows(batch: .empty(ArrowSchema([])), notes: []),
                rejections: screening.rejections)
        }
        var options = options
        options.dropUnknownMembers(ignores)
        var rows = try await ImportBody(lines: screening.lines).rows(
            options: options, table: table(screening.fields))
        if rows.batch.rowCount == 0, !screening.lines.isEmpty {
            rows.notes.append(
                "no row was written, because the events have none of the table's columns")
        }
        return try finished(rows, rejections: screening.rejections)
    }

    /// The table with some columns, which needn't exist yet.
    private func table(_ fields: [ArrowField]?) -> ImportTable? {
        fields.map {
            ImportTable(
                schema: ArrowSchema($0, metadata: ["marble.add_columns": "\(addsColumns)"]),
                key: known?.primaryKey.joined(separator: ",") ?? request.parameters["key"],
                partitionKey: known.map { $0.partitionColumns?.joined(separator: ",") }
                    ?? request.parameters["partition_by"])
        }
    }

    private func finished(_ converted: ImportBody.Rows, rejections: [JSONEvents.Rejection] = [])
        throws -> Outcome
    {
        var (rows, metadata) = (converted, converted.batch.schema.metadata)
        let options = Set((known?.options.texts ?? [:]).keys.map(\.rawValue))
        for (name, text) in request.tableOptions {
            if known == nil {
                metadata["marble." + name] = text
            } else if !options.contains(name), text != "false", text != "auto" {
                rows.notes.append(
                    "the table exists without the option \(name); set it with ALTER TABLE")
            }
        }
        if let old = known?.schema.fields.map(\.name),
            case let count = Set(old + rows.batch.schema.fields.map(\.name)).count,
            count > max(Self.columnCountMax, old.count)
        {
            throw FileError(
                "the table would have \(count) columns, and add_columns is limited to \(Self.columnCountMax); drop unused columns, or specify ignore_unknown_fields=true"
            )
        }
        rows.batch = try rows.batch.with(
            schema: ArrowSchema(rows.batch.schema.fields, metadata: metadata))
        return .rows(rows, rejections: rejections)
    }
}
