internal import NIOCore

/// Changes in a form that a statement can read: arrays in its parameters, or rows of a temporary table.
///
/// The table lasts for one transaction. Autovacuum can't freeze it, so a lasting one would keep the database from freezing transaction IDs.
struct ChangeStage {
    private let table: SinkTable
    private let connection: PostgresConnection
    /// Nil until the table exists.
    private var name: String?
    private(set) var count: Int = 0
    /// The number of rows of each part.
    private(set) var parts: [RowChange.Part: Int] = [:]
    private(set) var parameters: [[UInt8]] = []

    private static let textOID: UInt32 = 25

    init(_ table: SinkTable, on connection: PostgresConnection) {
        (self.table, self.connection) = (table, connection)
    }

    /// Prefers parameters, because each temporary table leaves dead rows in PostgreSQL's catalog. No array can have arrays as elements.
    init(_ changes: ArraySlice<RowChange>, of table: SinkTable, on connection: PostgresConnection)
        async throws
    {
        self.init(table, on: connection)
        guard !table.columns.contains(where: \.isArray) else {
            try await append(changes)
            return
        }
        note(changes)
        parameters = ([Self.textOID] + table.columns.map(\.baseOID)).map { oid in
            [1, 1, oid, UInt32(changes.count), 1].flatMap {
                withUnsafeBytes(of: $0.bigEndian, Array.init)
            }
        }
        var label: (part: RowChange.Part, bytes: [UInt8])?
        for change in changes {
            if label?.part != change.part { label = (change.part, Self.field(change.part.label)) }
            parameters[0] += label?.bytes ?? []
            change.values.withUnsafeReadableBytes { bytes in
                var start = 0
                for place in 1..<parameters.count {
                    let length = Int32(
                        bigEndian: bytes.loadUnaligned(fromByteOffset: start, as: Int32.self))
                    let end = start + 4 + max(Int(length), 0)
                    // Without optimization, only a typed buffer is copied in one step.
                    parameters[place] += UnsafeRawBufferPointer(rebasing: bytes[start..<end])
                        .assumingMemoryBound(to: UInt8.self)
                    start = end
                }
            }
        }
    }

    /// A query for the rows.
    var query: String {
        if let name { return "SELECT * FROM \(name)" }
        let arrays = table.list { "unnest($\($0 + 2)::\($1.baseName)[])" }
        return
            "SELECT part, \(table.list { "c\($0)\($1.collation) AS c\($0)" }) FROM ROWS FROM (unnest($1::text[]), \(arrays)) AS given (part, \(table.list { place, _ in "c\(place)" }))"
    }

    /// Adds rows to the temporary table.
    mutating func append(_ changes: ArraySlice<RowChange>) async throws {
        let name = self.name ?? Self.newName()
        let definition =
            "CREATE TEMP TABLE \(name) (part text, \(table.list { "c\($0) \($1.baseName)\($1.collation)" })) ON COMMIT DROP; "
        let copy = try await BinaryCopy(
            (self.name == nil ? definition : "")
                + "COPY \(name) FROM STDIN (FORMAT binary)", on: connection)
        try await copy.write(changes, columnCount: table.columns.count) { Self.field($0.label) }
        try await copy.finish()
        self.name = name
        note(changes)
    }

    /// Copies a range of the temporary table's rows to another one.
    func rows(_ range: Range<Int>) async throws -> ChangeStage {
        try await derived(
            from: "\(query) ORDER BY part, ctid OFFSET \(range.lowerBound) LIMIT \(range.count)")
    }

    /// Stores the result of a query in a temporary table.
    func derived(from query: String) async throws -> ChangeStage {
        var (other, name) = (ChangeStage(table, on: connection), Self.newName())
        other.name = name
        let rows = try await connection.run(
            "CREATE TEMP TABLE \(name) ON COMMIT DROP AS \(query); SELECT part, count(*) FROM \(name) GROUP BY 1"
        )
        for row in rows {
            guard let part = RowChange.Part(label: row[0]), let count = Int(row[1]) else {
                throw ReplicationMessage.malformed
            }
            (other.parts[part], other.count) = (count, other.count + count)
        }
        return other
    }

    private mutating func note(_ changes: ArraySlice<RowChange>) {
        for change in changes { parts[change.part, default: 0] += 1 }
        count += changes.count
    }

    private static func newName() -> String {
        "pg_temp.marble_stage_" + String(UInt64.random(in: 0 ... .max), radix: 36)
    }

    private static func field(_ text: String) -> [UInt8] {
        withUnsafeBytes(of: Int32(text.utf8.count).bigEndian, Array.init) + text.utf8
    }
}
