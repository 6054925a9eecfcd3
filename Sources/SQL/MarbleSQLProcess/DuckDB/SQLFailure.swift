internal import CMarbleDuckDB
internal import Foundation
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Translates DuckDB's errors to statuses and reasons.
///
/// This is the only place that reads DuckDB's messages. Its C API returns the errors of parsing and preparing as strings only, in
/// the form `<type> Error: <message>`. Only the beginning counts, as the rest can quote a client's data. With
/// `errors_as_json`, most messages are JSON objects, which have the error's offset instead of an excerpt of the statement.
enum SQLFailure {
    /// All other types are errors in the statement.
    private static let types: [(name: String, code: FlightStatusCode, reason: ErrorReason?)] = [
        ("Parser", .invalidArgument, .syntaxError), ("INTERRUPT", .cancelled, nil),
        ("Out of Memory", .resourceExhausted, .outOfMemory), ("IO", .resourceExhausted, nil),
        ("Conversion", .invalidArgument, .invalidValue),
        ("Out of Range", .invalidArgument, .invalidValue),
        ("Permission", .permissionDenied, nil), ("Not implemented", .unimplemented, nil),
        ("INTERNAL", .internal, .sqlEngineFailed), ("FATAL", .internal, .sqlEngineFailed),
    ]

    /// By the beginning of a message. The first match counts.
    private static let conditions: KeyValuePairs<String, SQLDiagnosis.Condition> = [
        "Binder Error: Referenced column": .undefinedColumn,
        "Binder Error: Referenced update column": .undefinedColumn,
        "Binder Error: Referenced table": .undefinedAlias,
        "Binder Error: Ambiguous reference to column": .ambiguousColumn,
        "Binder Error: No function matches": .undefinedFunction,
        "Binder Error: Cannot compare values": .undefinedFunction,
        "Binder Error": .unbound,
        "Catalog Error: Scalar Function with name": .undefinedFunction,
        "Catalog Error: Aggregate Function with name": .undefinedFunction,
        "Catalog Error: Table Function with name": .undefinedFunction,
        "Catalog Error: Type with name": .undefinedType,
        "Catalog Error: Column with name": .duplicateColumn,
        "Invalid Input Error: More than one row returned": .cardinality,
        // The macros of PostgreSQL's catalog raise these four.
        "Invalid Input Error: relation \"": .undefinedAlias,
        "Invalid Input Error: type \"": .undefinedType,
        "Invalid Input Error: schema \"": .undefinedSchema,
        "Invalid Input Error: unrecognized configuration parameter": .undefinedSetting,
        "Catalog Error: unrecognized configuration parameter": .undefinedSetting,
        "Invalid Input Error": .invalidInput,
        "Out of Range Error": .numberOutOfRange,
        "Conversion Error: Type ": .numberOutOfRange,
        "Conversion Error: Casting value": .numberOutOfRange,
        "Conversion Error: Could not cast value": .numberOutOfRange,
        "Conversion Error: invalid date": .malformedTime,
        "Conversion Error: invalid time": .malformedTime,
        "Conversion Error: date field value": .timeOutOfRange,
        "Conversion Error: time field value": .timeOutOfRange,
        "Conversion Error: timestamp field value": .timeOutOfRange,
        "Conversion Error: Unimplemented type for cast": .impossibleCast,
    ]

    /// - Parameter sql: the text that has failed. The error's details then have its `SQLDiagnosis`, for the node.
    static func error(_ message: UnsafePointer<CChar>?, in sql: String = "") -> FlightError {
        let text =
            message.map { String(cString: $0) } ?? "DuckDB reported an error without a message"
        let head = text.prefix { $0 != "{" }
        guard
            let fields = try? JSONDecoder().decode(
                [String: String].self, from: Data(text[head.endIndex...].utf8)),
            let type = fields["exception_type"], let message = fields["exception_message"],
            head.isEmpty || head == "\(type) Error: "
        else { return status(of: text) }
        var error = status(of: "\(type) Error: \(message)")
        var diagnosis = SQLDiagnosis(condition(of: error.message))
        // The location has the form `[offset,length]`, and DuckDB 1 omits it.
        let length = fields["location"]?.split { !$0.isNumber }.last.flatMap { Int($0) }
        if [.invalidArgument, .unimplemented].contains(error.code),
            let offset = fields["position"].flatMap({ Int($0) }),
            var place = SQLErrorPlace(offset: offset, length: length, in: sql)
        {
            place.isOfEvaluation = !["Parser", "Binder", "Catalog"].contains(type)
            diagnosis.place = place
        }
        if diagnosis.condition != nil || diagnosis.place != nil {
            error.details = try? Array(JSONEncoder().encode(diagnosis))
        }
        return error
    }

    private static func condition(of text: String) -> SQLDiagnosis.Condition? {
        let condition = conditions.first { text.hasPrefix($0.key) }?.value
        guard condition == .unbound else { return condition }
        // These messages begin with a quoted name.
        let rest = text.split(separator: "\"", maxSplits: 2).last ?? ""
        if rest.hasPrefix(" does not have a column") { return .undefinedColumn }
        return rest.hasPrefix(" must appear in the GROUP BY") ? .grouping : .unbound
    }

    private static func status(of text: String) -> FlightError {
        // Further lines suggest DuckDB's own tables, or settings that a statement can't change here.
        if text.hasPrefix("Catalog Error: Table with name"), text.contains("does not exist") {
            return FlightError(.notFound, firstLine(text), reason: .tableNotFound)
        }
        if text.hasPrefix("Invalid Input Error: \(SQLFileGuard.refusal)") {
            return FlightError(
                .permissionDenied, firstLine(String(text.trimmingPrefix("Invalid Input Error: "))))
        }
        if text.hasPrefix("Constraint Error: NOT NULL constraint failed") {
            return FlightError(.invalidArgument, text, reason: .notNullViolation)
        }
        guard let type = types.first(where: { text.hasPrefix("\($0.name) Error") }) else {
            return FlightError(.invalidArgument, text)
        }
        guard type.code != .cancelled else {
            return FlightError(.cancelled, "the statement was cancelled")
        }
        return FlightError(
            type.code, type.reason == .outOfMemory ? firstLine(text) : text, reason: type.reason)
    }

    private static func firstLine(_ text: String) -> String { String(text.prefix { $0 != "\n" }) }

    static func check(_ data: duckdb_error_data?) throws(FlightError) {
        guard data != nil else { return }
        var data = data
        defer { duckdb.destroy_error_data(&data) }
        guard duckdb.error_data_has_error(data) else { return }
        throw error(duckdb.error_data_message(data))
    }
}
