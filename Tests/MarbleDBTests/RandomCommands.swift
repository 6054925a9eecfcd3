import MarbleArrow
import NIOCore

@testable import MarbleDB

/// Draws writes, transactions and changes of definitions for a few tables. Some are rejected, and some are overtaken by
/// later ones.
struct RandomCommands {
    private let log: LoggedDatabase
    private var generator: SeededGenerator
    private var delayed: (text: String, payload: ByteBuffer)?
    /// Each write has its own stream, because a stream belongs to one table.
    private var streamID: UInt64 = 0
    /// Describes the commands so far.
    private(set) var history: [String] = []

    init(for log: LoggedDatabase, seed: UInt64) {
        self.log = log
        generator = SeededGenerator(seed: seed)
    }

    mutating func next() -> ByteBuffer {
        while true {
            guard let command = isDrawn(oneIn: 5) ? delayed.take() : try? draw() else { continue }
            if delayed == nil, isDrawn(oneIn: 4) {
                delayed = ("late \(command.text)", command.payload)
                continue
            }
            history.append(command.text)
            return command.payload
        }
    }

    private mutating func draw() throws -> (text: String, payload: ByteBuffer) {
        let (name, commands) = (table(), log.database.commands)
        switch number(below: 24) {
        case 0: return ("drop \(name)", try commands.dropTableCommand(name: name))
        case 1, 2:
            let schema = DatabaseFixtures.schemaMessage(DatabaseFixtures.schema)
            return (
                "create \(name)",
                try commands.createTableCommand(
                    name: name, schemaMessage: schema, primaryKey: ["id"])
            )
        case 3: return ("truncate \(name)", try commands.truncateTableCommand(name: name))
        case 4:
            let other = table()
            return (
                "rename \(name) \(other)", try commands.renameTableCommand(name: name, to: other)
            )
        case 5:
            let change = pick([
                try OptionChange([("keep_changes", "1h")], table: name),
                OptionChange(IndexChange(.addUnique, TableIndex(name: "", columns: ["price"]))),
            ])
            return (
                "alter \(name) \(change)",
                try commands.setOptionsCommand(name: name, change).command
            )
        case 6..<14: return try transaction()
        default: return try write(to: name)
        }
    }

    private mutating func write(to name: String) throws -> (text: String, payload: ByteBuffer) {
        streamID += 1
        let operation = pick(["upsert", "upsert", "insert", "delete", "merge"])
        var options = #""operation": "\#(operation)""#
        if isDrawn(oneIn: 3) {
            options += #", "session": "s\#(number(below: 3))", "sequence": 1"#
        }
        if isDrawn(oneIn: 6) {
            options +=
                #", "unchanged_since": \#(recentIndex()), "unchanged_tables": ["\#(table())"]"#
        }
        return (
            "\(name) \(options)",
            try log.payload(
                rows(), table: name, appMetadata: "{\(options)}", streamID: streamID)
        )
    }

    private mutating func transaction() throws -> (text: String, payload: ByteBuffer) {
        let writes = (0..<2).map { _ in
            TableWrite(
                table: table(), operation: pick([.upsert, .upsert, .insert, .delete]), rows: rows())
        }
        var extras = WriteExtras()
        if isDrawn(oneIn: 4) { extras.truncated = [table()] }
        if isDrawn(oneIn: 10) {
            let current = log.database.catalog.positions["p"]?.value
            extras.positions = [
                PositionChange(name: "p", expected: current, value: "\(history.count)")
            ]
        }
        let unchanged = isDrawn(oneIn: 8) ? [table()] : []
        let payload = try log.database.commands.transactionCommand(
            writes, unchangedSince: unchanged.isEmpty ? nil : recentIndex(), tables: unchanged,
            extras: extras)
        let steps = writes.map { "\($0.operation) \($0.table)" }
        return ("\(steps) emptying \(extras.truncated) unchanged \(unchanged)", payload)
    }

    /// The keys surround 1000, so that a table with the keys below has half of them.
    private mutating func rows() -> ArrowRecordBatch {
        let first = 990 + number(below: 20)
        return DatabaseFixtures.batch(
            (first...first + number(below: 2)).map {
                DatabaseFixtures.Row(id: Int64($0), price: Double(number(below: 12)))
            })
    }

    private mutating func table() -> String { pick(["t", "other", "third", "fourth"]) }

    private mutating func recentIndex() -> UInt64 {
        log.database.lastApplied - UInt64(number(below: 4))
    }

    private mutating func pick<Value>(_ values: [Value]) -> Value {
        values[number(below: values.count)]
    }

    private mutating func isDrawn(oneIn count: Int) -> Bool { number(below: count) == 0 }

    private mutating func number(below end: Int) -> Int {
        Int.random(in: 0..<end, using: &generator)
    }
}
