import MarbleArrow
import MarbleArrowNIO
import MarbleStore
import NIOCore

/// The snapshot record of a `ColumnEvolution` (`docs/formats/snapshot.md`). It leads back from the table's current columns.
enum ColumnHistoryRecord {
    private struct Step {
        var index: UInt64
        var schema: ArrowSchema
        var sources: [Int?]
        var defaults: [Int: ArrowArray]
    }

    static func encode(_ evolution: ColumnEvolution) throws(ArrowError) -> ByteBuffer {
        var record = ByteBuffer(integer: evolution.firstID, endianness: .little)
        func write(_ numbers: Int...) {
            for number in numbers { record.writeInteger(UInt32(number), endianness: .little) }
        }
        for change in evolution.history.changes.reversed() {
            record.writeInteger(change.index, endianness: .little)
            write(change.formerCount, change.kept.count)
            for span in change.kept { write(span.position, span.formerPosition, span.count) }
            let former: [(key: Int, value: ArrowField)] = change.formerFields.sorted {
                $0.key < $1.key
            }
            let schema: [UInt8] = ArrowIPC.encodeSchema(
                ArrowSchema(former.map(\.value), metadata: change.formerMetadata ?? [:]))
            write(change.formerMetadata == nil ? 0 : 1, schema.count)
            record.writeBytes(schema)
            for (position, _) in former { write(position) }
            let defaults = change.fills.filter { !$0.value.value.isNull(0) }
            write(defaults.count)
            for (position, fill) in defaults.sorted(by: { $0.key < $1.key }) {
                let stream: ByteBuffer = try ArrowRecordBatch(
                    schema: ArrowSchema([ArrowField("default", fill.value.type)]),
                    columns: [fill.value]
                ).stream()
                write(position, stream.readableBytes)
                record.writeImmutableBuffer(stream)
            }
        }
        return record
    }

    /// - Parameter definition: the table's current one.
    static func decode(_ record: SnapshotRecord, of definition: TableDefinition)
        throws(DatabaseError) -> ColumnEvolution
    {
        var record: SnapshotRecord = record
        let firstID: UInt64 = try record.integer(UInt64.self)
        var schema: ArrowSchema = definition.options.hidden(in: definition.schema)
        var keyColumns: [Int] = definition.keyPositions
        var steps: [Step] = []
        while record.byteCount > 0 {
            let (step, former) = try readStep(&record, leadingTo: schema)
            guard step.index > firstID, step.index < steps.last?.index ?? .max else {
                throw malformed
            }
            (schema, keyColumns) = (former, keyColumns.compactMap { step.sources[$0] })
            steps.append(step)
        }
        guard !steps.isEmpty, keyColumns.count == definition.keyPositions.count else {
            throw malformed
        }
        var history = ColumnHistory(schema: schema, keyColumns: keyColumns)
        for step in steps.reversed() {
            guard
                let next = try? history.changed(
                    to: step.schema, sources: step.sources, defaults: step.defaults, at: step.index)
            else { throw malformed }
            history = next
        }
        return ColumnEvolution(firstID: firstID, history: history)
    }

    private static func readStep(_ record: inout SnapshotRecord, leadingTo schema: ArrowSchema)
        throws(DatabaseError) -> (Step, former: ArrowSchema)
    {
        func number() throws(DatabaseError) -> Int { Int(try record.integer(UInt32.self)) }
        var step = Step(
            index: try record.integer(UInt64.self), schema: schema,
            sources: Array(repeating: nil, count: schema.fields.count), defaults: [:])
        let formerCount: Int = try number()
        var former: [Int: ArrowField] = [:]
        for _ in 0..<(try number()) {
            let (position, source, count) = (try number(), try number(), try number())
            guard position + count <= schema.fields.count else { throw malformed }
            for offset in 0..<count {
                step.sources[position + offset] = source + offset
                former[source + offset] = schema.fields[position + offset]
            }
        }
        let (hasMetadata, byteCount) = (try number() == 1, try number())
        let (changed, _) = try TableDefinition.decodeSchema(
            try record.slice(byteCount), subject: "a table's former columns")
        for field in changed.fields { former[try number()] = field }
        for _ in 0..<(try number()) {
            let (position, byteCount) = (try number(), try number())
            let stream: ByteBuffer = try record.slice(byteCount)
            guard let value = (try? ArrowRecordBatch(stream: stream))?.columns.first else {
                throw malformed
            }
            step.defaults[position] = value
        }
        guard formerCount > 0, former.count == formerCount,
            former.keys.allSatisfy({ $0 < formerCount })
        else { throw malformed }
        return (
            step,
            ArrowSchema(
                (0..<formerCount).compactMap { former[$0] },
                metadata: hasMetadata ? changed.metadata : schema.metadata)
        )
    }

    private static var malformed: DatabaseError {
        SnapshotRecord.damaged("the history of a table's columns is malformed")
    }
}
