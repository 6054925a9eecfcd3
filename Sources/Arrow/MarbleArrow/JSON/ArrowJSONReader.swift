/// A streaming JSON Lines reader that produces record batches. Memory use depends on the block
/// size, not on the size of the input.
///
/// ```swift
/// var reader = try ArrowJSONReader(path: "events.jsonl")
/// while let batch = try reader.next() { print(batch.rowCount) }
/// ```
///
/// Each row is an object whose keys are the column names. A missing key is a null. Objects may span
/// several lines, or be the elements of one array.
///
/// To read incrementally, `append` chunks of input, and call `next` until it returns nil. At the
/// end of the input, call `finish` and then `next` again. To read a whole file, use
/// `ArrowRecordBatch.init(jsonFile:types:)`.
///
/// Unless you provide a schema, columns and types are inferred from the first block: bool, int64,
/// float64, date32, time64, timestamp, string, list or struct. `ArrowJSONFormatter` writes this
/// format.
///
/// Errors report the line and column. The reader cannot continue after an error.
public struct ArrowJSONReader {
    /// The schema, once it is known.
    public private(set) var schema: ArrowSchema?

    private let types: [String: ArrowType]
    private let blockByteCount: Int
    private let isInferred: Bool
    private var input = TextInput()
    private var fields: JSONFields?
    private var isInArray = false
    private var isAtStart = true

    /// Creates a reader for incremental input.
    ///
    /// - Parameters:
    ///   - schema: The columns to read. Other keys are skipped. If nil, all columns are read, with
    ///     inferred types.
    ///   - types: Types by column name, which override the inferred types. They can also declare
    ///     columns whose keys first appear later in the input.
    ///   - blockByteCount: The approximate number of input bytes per batch.
    public init(
        schema: ArrowSchema? = nil, types: [String: ArrowType] = [:], blockByteCount: Int = 4 << 20
    ) {
        self.schema = schema
        self.types = types
        self.blockByteCount = max(blockByteCount, TextInput.byteCountMin)
        isInferred = schema == nil
    }

    /// Creates a reader for a memory-mapped file. See `ArrowBuffer(mappingFileAt:)`.
    public init(
        path: String, schema: ArrowSchema? = nil, types: [String: ArrowType] = [:],
        blockByteCount: Int = 4 << 20
    ) throws(ArrowError) {
        self.init(schema: schema, types: types, blockByteCount: blockByteCount)
        append(try ArrowBuffer(mappingFileAt: path))
        finish()
    }

    /// Appends a chunk of input.
    public mutating func append(_ bytes: ArrowBuffer) { input.append(bytes) }

    /// Signals the end of the input.
    public mutating func finish() { input.finish() }

    /// Returns the next batch, or nil if more input is needed or the input has ended.
    ///
    /// Throws `malformed` if the input is not valid JSON or a value does not match its column's
    /// type.
    public mutating func next() throws(ArrowError) -> ArrowRecordBatch? {
        while let rowCount = try readBlock() {
            if rowCount > 0 { return try takeBatch() }
        }
        return nil
    }

    /// All rows in one batch; `finish` must have been called.
    mutating func readAll() throws(ArrowError) -> ArrowRecordBatch {
        while try readBlock() != nil {}
        return try takeBatch()
    }

    private func takeBatch() throws(ArrowError) -> ArrowRecordBatch {
        guard let fields, let schema else { return .empty(schema ?? ArrowSchema([])) }
        var arrays: [ArrowArray] = []
        for column in fields.columns {
            do throws(ArrowError) {
                arrays.append(try column.builder.makeArray())
            } catch {
                throw ArrowError(error.code, "column \"\(column.field.name)\": \(error.message)")
            }
        }
        return try ArrowRecordBatch(schema: schema, columns: arrays)
    }

    /// Reads a block into the columns, and returns how many rows it had; nil if there is none yet, or none any more.
    private mutating func readBlock() throws(ArrowError) -> Int? {
        guard let window = try input.window(blockByteCount) else { return nil }
        let (rows, byteCount) = try window.withUnsafeBytes { (bytes) throws(ArrowError) in
            let (rows, byteCount) = try findRows(bytes)
            if fields == nil { try begin(rows, bytes) }
            for row in rows { try read(row, bytes) }
            return (rows.count, byteCount)
        }
        input.take(byteCount, of: window)
        return rows
    }

    private mutating func begin(
        _ rows: [Range<Int>], _ bytes: UnsafeRawBufferPointer
    ) throws(ArrowError) {
        if schema == nil {
            var members = JSONMembers()
            for row in rows { members.join(UnsafeRawBufferPointer(rebasing: bytes[row])) }
            if rows.isEmpty { return }
            schema = inferred(members)
        }
        fields = try JSONFields(schema?.fields ?? [])
    }

    /// The objects that end in a window, and how many bytes they took.
    private mutating func findRows(
        _ bytes: UnsafeRawBufferPointer
    ) throws(ArrowError) -> (rows: [Range<Int>], byteCount: Int) {
        var tokens = JSONTokens(bytes)
        var rows: [Range<Int>] = []
        var byteCount = 0
        if isAtStart {
            isAtStart = false
            isInArray = tokens.take("[")
        }
        do throws(JSONTokens.Flaw) {
            while true {
                tokens.skipBlanks()
                if isInArray, tokens.take(",") || tokens.take("]") { continue }
                byteCount = tokens.position
                if byteCount == bytes.count { break }
                try tokens.takeObject(depth: 0)
                rows.append(byteCount..<tokens.position)
                byteCount = tokens.position
            }
        } catch {
            switch error {
            case .incomplete(let position):
                if input.isEnd(bytes) {
                    throw ArrowError(
                        .malformed, "line \(input.line(position, bytes)): unexpected end of input")
                }
            case .malformed(let position, let message):
                throw ArrowError(.malformed, "line \(input.line(position, bytes)): \(message)")
            }
        }
        return (rows, byteCount)
    }

    private func read(_ row: Range<Int>, _ bytes: UnsafeRawBufferPointer) throws(ArrowError) {
        guard let fields else { return }
        let object = UnsafeRawBufferPointer(rebasing: bytes[row])
        var found = [Range<Int>?](repeating: nil, count: fields.columns.count)
        var unknown: String?
        fields.find(object) {
            found[$0] = $1
        } unknown: {
            unknown = $0
        }
        if isInferred, let unknown {
            throw ArrowError(
                .malformed,
                "line \(input.line(row.lowerBound, bytes)) has the key \"\(unknown)\", which no earlier "
                    + "line has; add it to types, or give a schema", cause: TextInferenceFailed()
            )
        }
        for (column, range) in zip(fields.columns, found) {
            guard let range else {
                column.builder.appendNull()
                continue
            }
            let text = UnsafeRawBufferPointer(rebasing: object[range])
            guard !column.append(text) else { continue }
            throw misfit(
                text, column.field, line: input.line(row.lowerBound + range.lowerBound, bytes))
        }
    }

    private func misfit(
        _ text: UnsafeRawBufferPointer, _ field: ArrowField, line: Int
    ) -> ArrowError {
        let shown = String(decoding: text.prefix(60), as: UTF8.self) + (text.count > 60 ? "…" : "")
        let wasInferred = isInferred && types[field.name] == nil
        let remedy =
            wasInferred
            ? ", the type inferred from earlier rows; specify the column's type, as in types: "
                + "[\"\(field.name)\": .utf8]" : ""
        return ArrowError(
            .malformed,
            "line \(line), column \"\(field.name)\": \(shown) is not a valid \(field.type)\(remedy)",
            cause: wasInferred ? TextInferenceFailed() : nil)
    }

    /// The columns that all rows have. Reads to the end.
    mutating func inferAll() throws(ArrowError) -> ArrowSchema {
        var members = JSONMembers()
        while let window = try input.window(blockByteCount) {
            let byteCount = try window.withUnsafeBytes { (bytes) throws(ArrowError) in
                let (rows, byteCount) = try findRows(bytes)
                for row in rows { members.join(UnsafeRawBufferPointer(rebasing: bytes[row])) }
                return byteCount
            }
            input.take(byteCount, of: window)
        }
        return inferred(members)
    }

    /// The columns of the keys that were seen, and of those that `types` names besides.
    private func inferred(_ members: JSONMembers) -> ArrowSchema {
        let seen = members.members.map { ArrowField($0.name, types[$0.name] ?? $0.kind.type) }
        let names = Set(seen.map(\.name))
        let others = types.filter { !names.contains($0.key) }.sorted { $0.key < $1.key }
        return ArrowSchema(seen + others.map { ArrowField($0.key, $0.value) })
    }
}
