package import MarbleArrow
internal import MarbleDB
internal import MarbleSQLSyntax

/// A query by a table's key or index that answers the executions of many clients with one search.
package final class PointLookup: Sendable {
    private static let byteCountMax: Int = 1 << 20

    private let database: Database
    private let catalogVersion: Int
    private let table: String
    private let isByPrimaryKey: Bool
    private let key: LiteralRow
    /// The table's columns that are read: those of the result, and then the rest of the key.
    private let columns: [Int]
    private let resultColumnCount: Int
    /// Positions in `columns`.
    private let keyPositions: [Int]

    /// Nil unless the statement is such a query, and its caller may run it. Callers that see the same tables get the same object.
    static func of(_ statement: PreparedStatement, _ sql: SQLService) -> PointLookup? {
        guard let query = statement.parsed.pointQuery, ViewWait(sql) == nil, sql.hasExactResults,
            let version = statement.parsed.catalogVersion
        else { return nil }
        let (cache, ticket) = (sql.resources.lookups, statement.ticket)
        if let known = cache.find(ticket.sql, for: sql.host.access, catalogVersion: version) {
            return known
        }
        guard let table = try? sql.table(query.table),
            query.request(for: table, ticket.parameters, isStored: true) != nil
        else { return nil }
        let lookup = PointLookup(query, of: table, in: sql.host.database, catalogVersion: version)
        cache.remember(
            lookup, byteCount: 256 * (query.columns?.count ?? table.schema.fields.count),
            of: ticket.sql, for: sql.host.access, catalogVersion: version)
        return lookup
    }

    private init?(
        _ query: SQLPointQuery, of table: DatabaseState.TableOutline, in database: Database,
        catalogVersion: Int
    ) {
        let given = query.values.map(\.column).sorted()
        let indexes = (table.options.unique + table.options.indexes).map(\.columns)
        guard !database.isDistributed || table.partitionBy == nil,
            let names = ([table.primaryKey] + indexes).first(where: { $0.sorted() == given })
        else { return nil }
        let schema = table.schema
        let result = query.columns?.compactMap(schema.index(of:)) ?? Array(schema.fields.indices)
        let keyColumns = names.compactMap(schema.index(of:))
        (self.database, self.catalogVersion, self.table) = (database, catalogVersion, table.name)
        isByPrimaryKey = names == table.primaryKey
        key = LiteralRow(
            names.compactMap { name in query.values.first { $0.column == name }?.value },
            of: schema.select(keyColumns))
        columns = result + keyColumns.filter { !result.contains($0) }
        resultColumnCount = result.count
        keyPositions = keyColumns.compactMap(columns.firstIndex(of:))
    }

    /// The result of each execution. The caller has linearized. After nil or an error, they must run as ordinary statements.
    package func results(of executions: [ArrowRecordBatch?]) throws -> [ArrowRecordBatch]? {
        var keys = ArrowRecordBatchBuilder(schema: key.schema)
        var numbers: [[ArrowValue]: Int] = Dictionary(minimumCapacity: executions.count)
        var order: [Int] = []
        for parameters in executions {
            guard let values = key.values(with: parameters) else { return nil }
            let identity = values.map(Self.exact)
            let number = numbers[identity] ?? numbers.count
            order.append(number)
            guard number == numbers.count else { continue }
            numbers[identity] = number
            for (column, value) in values.enumerated() { keys.columns[column].append(value) }
        }
        guard let rows = try rows(with: keys.makeBatch()) else { return nil }
        var matches = [[Int]](repeating: [], count: numbers.count)
        for row in 0..<rows.rowCount {
            let identity = keyPositions.map { Self.exact(rows.columns[$0].value(at: row)) }
            guard let number = numbers[identity] else { return nil }
            matches[number].append(row)
        }
        let result = rows.select(Array(0..<resultColumnCount))
        return try order.map { number in
            let own = matches[number]
            return own.count > 1
                ? try result.take(rows: own)
                : result.slice(offset: own.first ?? 0, length: own.count)
        }
    }

    private func rows(with keys: ArrowRecordBatch) throws -> ArrowRecordBatch? {
        // Only an ordinary statement returns the warning about a failed view.
        let catalog = database.catalog
        guard catalog.viewFailure(behind: table, among: catalog.failedViews) == nil else {
            return nil
        }
        let state = try database.reader.state(of: [table])
        guard database.catalog.version == catalogVersion else { return nil }
        let rows =
            isByPrimaryKey
            ? try database.reader.rows(withKeys: keys, of: table, in: state).rows.select(columns)
            : try SnapshotRows(state, of: database).rows(
                withValues: keys, of: table, columns: columns, byteCountMax: Self.byteCountMax)
        return rows.flatMap { $0.byteCount <= Self.byteCountMax ? $0 : nil }
    }

    /// A form in which values are equal only if storage equates them, unlike Swift's strings.
    private static func exact(_ value: ArrowValue) -> ArrowValue {
        switch value {
        case .text(let text): .bytes(Array(text.utf8))
        case .uint(let number): Int64(exactly: number).map { .int($0) } ?? value
        default: value
        }
    }
}
