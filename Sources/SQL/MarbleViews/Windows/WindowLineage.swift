internal import MarbleJSON

/// Finds the columns of a plan that derive from an event time in such a way that later times never get lower values.
struct WindowLineage {
    /// What is known of such a column.
    struct Trace {
        /// Its lowest value for a time, as an expression of `placeholder`.
        var first: String
        /// The last bucket function in `first`, and the longest that its buckets can be; nil for a time that has none.
        var bucket: (sql: String, seconds: Double)?
        /// By how much a row's highest value exceeds `first`.
        var spreadMicroseconds: Int64 = 0
        /// The time column of a source.
        var origin: Column
        /// The sides of the joins that it has passed. Columns with the same origin and path describe the same row.
        var path: String = ""
        /// Whether it has been the key of a stage.
        var isGrouped: Bool = false

        /// Whether both identify windows that close at the same times.
        func closes(with other: Trace) -> Bool {
            bucket != nil && bucket?.sql == other.bucket?.sql
                && spreadMicroseconds == other.spreadMicroseconds
        }
    }

    /// Its name is beyond those that a plan generates.
    static let placeholder: Column = "marble_c900000010"

    private let plan: ViewPlan
    private let binder: Binder
    /// By operator.
    private(set) var traces: [[Column: Trace]] = []
    /// The copies of constants' columns: the constant's item of `FROM`, and its own column.
    private var constants: [Column: (sql: String, column: Column)] = [:]

    /// - Parameter timeColumns: by table.
    init(_ plan: ViewPlan, timeColumns: [String: String], binder: Binder) async throws {
        (self.plan, self.binder) = (plan, binder)
        for own in plan.operators {
            let found = try await traces(of: own, timeColumns: timeColumns)
            traces.append(found.filter { own.columns.contains($0.key) })
        }
    }

    private mutating func traces(of own: Operator, timeColumns: [String: String]) async throws
        -> [Column: Trace]
    {
        var found = own.inputs.first.map { traces[$0] } ?? [:]
        switch own.kind {
        case .source(let table, let names):
            for (column, name) in names where name == timeColumns[table] {
                found[column] = Trace(first: Self.placeholder, origin: column)
            }
        case .constant(let sql): for column in own.columns { constants[column] = (sql, column) }
        case .clock: break
        case .project(let input, let definitions, _):
            for definition in definitions {
                if definition.sql.isColumn {
                    constants[definition.column] = constants[definition.sql]
                }
                found[definition.column] =
                    definition.expands ? nil : try await trace(definition, over: traces[input])
            }
        case .union(let inputs):
            found = found.filter { column, trace in
                inputs.allSatisfy {
                    traces[$0][column].map {
                        $0.first == trace.first && $0.spreadMicroseconds == trace.spreadMicroseconds
                    } == true
                }
            }
        case .join(let join):
            for column in found.keys { found[column]?.path += "l" }
            for case (let column, var trace) in traces[join.right] where !join.isOuter {
                trace.path += "r"
                found[column] = trace
            }
        case .aggregate(_, let keys, _):
            let time = own.session.flatMap { found[$0.time] }
            found = found.filter { keys.contains($0.key) }
            for key in keys { found[key]?.isGrouped = true }
            guard let session = own.session, var trace = time, trace.first == Self.placeholder
            else { break }
            (trace.bucket, trace.isGrouped) = (
                ("session \(session.end)", Double(session.gapMicroseconds) / 1e6), true
            )
            found[session.end] = trace
        case .window(let window): for key in window.keys { found[key]?.isGrouped = true }
        }
        return found
    }

    private func trace(_ definition: Definition, over input: [Column: Trace]) async throws -> Trace?
    {
        guard plan.isTime(definition.column),
            definition.sql.columns.contains(where: { input[$0] != nil })
        else { return nil }
        if let operand = definition.sql.castOperand,
            plan.type(of: definition.column) != "DATE" || definition.sql.isColumn,
            plan.isZoned(operand) == plan.isZoned(definition.column)
        {
            return input[operand]
        }
        return try await trace(
            binder.parse(expression: definition.sql), type: plan.type(of: definition.column),
            over: input)
    }

    /// - Parameter type: that of the result, if it is known.
    private func trace(_ expression: Syntax, type: String, over input: [Column: Trace]) async throws
        -> Trace?
    {
        if let name = expression.name { return input[name] }
        let arguments = expression.arguments
        if ["+", "-"].contains(expression.function), arguments.count == 2 {
            guard var trace = try await trace(arguments[0], type: "", over: input) else {
                return nil
            }
            let shift = try await binder.text(of: [arguments[1]])[0]
            guard !shift.columns.isEmpty else {
                trace.first = "(\(trace.first) \(expression.function) \(shift))"
                return trace
            }
            guard trace.bucket != nil, !trace.isGrouped,
                let range = try await range(of: "\(expression.function)epoch_us(\(shift))")
            else { return nil }
            trace.first = "(\(trace.first) + to_microseconds(\(range.lowerBound)))"
            trace.spreadMicroseconds += range.upperBound - range.lowerBound
            return trace
        }
        guard let operand = expression.child("child") ?? arguments.dropFirst().first,
            var trace = try await trace(operand, type: "", over: input),
            trace.spreadMicroseconds == 0
        else { return nil }
        let call = try await binder.text(of: [
            expression.replacing([operand], with: [Self.placeholder])
        ])[0]
        guard call.columns == [Self.placeholder],
            let seconds = try await BucketWidth(binder: binder).seconds(ofBucket: call, type: type)
        else { return nil }
        trace.first = call.substituting([Self.placeholder: trace.first])
        (trace.bucket, trace.isGrouped) = (
            (trace.first, seconds + (trace.bucket?.seconds ?? 0)), false
        )
        return trace
    }

    /// The values of an integer expression of one constant's columns; nil for any other expression.
    private func range(of sql: String) async throws -> ClosedRange<Int64>? {
        let sources = sql.columns.compactMap { constants[$0] }
        guard sources.count == sql.columns.count, let source = sources.first?.sql,
            sources.allSatisfy({ $0.sql == source })
        else { return nil }
        let value = sql.substituting(
            Dictionary(uniqueKeysWithValues: zip(sql.columns, sources.map(\.column))))
        return LateSQL.range(
            of: try await binder.run(
                "SELECT CAST(min(\(value)) AS VARCHAR) AS low, CAST(max(\(value)) AS VARCHAR) AS high FROM \(source)"
            ))
    }
}
