internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import NIOCore

/// Composes the queries that the holders of a table's remote shards run for one scan.
struct HolderQueries: Sendable {
    let table: String
    let schema: ArrowSchema
    let plan: ScanPlan

    private func query(_ selectList: String, followedBy clauses: String?) -> String {
        let filter: String = plan.holderClauses?.filter ?? ""
        return "SELECT \(selectList) FROM \(table.sqlName)"
            + (filter.isEmpty ? "" : " WHERE \(filter)") + (clauses.map { " \($0)" } ?? "")
    }

    func aggregating(_ partials: ScanPlan.Partials) -> SQLHolderQuery {
        let groups: String = (0..<partials.groupCount).map { "\($0 + 1)" }.joined(separator: ", ")
        return SQLHolderQuery(
            sql: query(
                partials.selectList, followedBy: groups.isEmpty ? nil : "GROUP BY \(groups)"),
            version: ScanHooks.version, isPartials: true)
    }

    /// A query for fewer rows than a scan's condition selects; nil if there is none.
    ///
    /// - Parameters:
    ///   - isFiltered: whether the condition applies all filters.
    ///   - isWhole: false for a range that is already limited to about the rows of a top-N.
    func selecting(_ columns: [Int], isFiltered: Bool, isWhole: Bool) -> SQLHolderQuery? {
        guard let clauses = plan.holderClauses,
            !isFiltered && !clauses.filter.isEmpty || clauses.distinct != nil
                || clauses.top != nil && isWhole,
            columns.allSatisfy({ ScanColumn(schema.fields[$0]) != nil })
        else { return nil }
        let names: [String] = HiddenNames.columnNames(of: schema)
        let list: [String] = columns.map { column in
            let name: String = names[column].sqlName
            return schema.fields[column].declaredType == .uuid ? "CAST(\(name) AS VARCHAR)" : name
        }
        let distinct: String = clauses.distinct.map { "DISTINCT ON (\($0)) " } ?? ""
        return SQLHolderQuery(
            sql: query(
                distinct + list.joined(separator: ", "), followedBy: clauses.top ?? clauses.limit),
            version: ScanHooks.version, isPartials: false)
    }
}

/// The partial aggregates of the holders that have computed theirs.
package struct HolderPartials: Sendable {
    private(set) var batches: [ArrowRecordBatch] = []
    /// The shards of the other holders, whose rows the scan must read; nil for all remote shards.
    private(set) var remainingShards: SQLShards?

    init(_ request: SQLScanRequest, from node: FlightClient) async throws(FlightError) {
        var decoder = FlightBatchDecoder(validation: .structure)
        for try await data in try await node.doGet(FlightTicket(try ByteBuffer(message: request))) {
            if data.dataHeader.readableBytes == 0 {
                remainingShards = try data.appMetadata.message(SQLShards.self)
            } else if let batch = try decoder.decode(data), batch.rowCount > 0 {
                batches.append(batch)
            }
        }
    }
}
