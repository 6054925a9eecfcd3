internal import Foundation
internal import MarbleArrow
internal import MarbleClient
internal import MarbleFiles
internal import MarbleFlight
internal import MarbleIngest
internal import MarbleJSON
internal import MarbleQuery
internal import NIOCore

/// Gives columns wider types, and never changes a stored value. A plain `ALTER COLUMN … TYPE` could round.
final class ColumnWidener {
    /// An attempt can read the whole table, so a refused one is not repeated for every batch.
    private static let refusalLifetime: Duration = .seconds(60)

    private let tables: TargetTables
    private let progress: SourceProgress
    private var refusals:
        [String: (type: ArrowType, reason: String, expiry: ContinuousClock.Instant)] = [:]
    private var client: FlightClient { tables.target.client }

    init(_ tables: TargetTables, progress: SourceProgress) {
        (self.tables, self.progress) = (tables, progress)
    }

    func forgetOldRefusals() { refusals = refusals.filter { .now < $1.expiry } }

    /// Why a column has recently not got this type.
    func refusal(of field: ArrowField) -> String? {
        refusals[field.name].flatMap { $0.type == field.type ? $0.reason : nil }
    }

    /// Returns once the table's definition has changed, or the column has a refusal.
    func widen(to wanted: ArrowField, in table: TableDefinition) async throws {
        guard let position = table.schema.index(of: wanted.name) else {
            preconditionFailure("only an existing column is widened")
        }
        let old = table.schema.fields[position]
        let subject = "column \"\(old.name)\" of table \"\(tables.options.table)\""
        let exact = StreamWidening.keepingIntegers(of: old.type, in: wanted.type)
        var reason = "\(subject) can't be widened to \(wanted.type)"
        for type in exact == wanted.type ? [exact] : [wanted.type, exact] {
            let index = try await appliedIndex()
            guard try await tables.definition(mustExist: true) == table else { return }
            do {
                try await alter(table, position, to: type, unchangedSince: index)
                return progress.log("widened \(subject) from \(old.type) to \(type)")
            } catch let error as FlightError where !IngestError(classifying: error).isTransient {
                guard error.code != .invalidArgument || type == exact else { continue }
                reason += ": \(error.message)"
                break
            }
        }
        guard try await tables.definition(mustExist: true) == table else { return }
        refusals[old.name] = (wanted.type, reason, .now + Self.refusalLifetime)
        progress.notice("warning: messages that don't fit are rejected, because \(reason)")
    }

    private func appliedIndex() async throws -> Int64 {
        let status = try await JSONValue(
            parsing: client.result(of: "status", ByteBuffer()), subject: "the status")
        return status["applied_index"]?.integerValue ?? 0
    }

    private func alter(
        _ table: TableDefinition, _ position: Int, to type: ArrowType, unchangedSince index: Int64
    ) async throws {
        var fields = table.schema.fields
        fields[position].type = type
        let schema = ArrowIPC.encodeEncapsulatedSchema(
            ArrowSchema(fields, metadata: table.schema.metadata))
        let body = JSONWriter.object {
            $0.member("table", tables.options.table)
            $0.member("schema", Data(schema).base64EncodedString())
            $0.member("columns_unchanged_since", index)
        }
        do { _ = try await client.result(of: "alter_table", body) } catch {
            guard error.code == .failedPrecondition, error.reason != .objectInUse,
                let name = fields[position].sqlTypeName,
                try await tables.definition(mustExist: true) == table
            else { throw error }
            try await copy(fields[position].name.identifier, as: name)
        }
    }

    /// Only SQL can change the type in a table that is too large for a rewrite.
    private func copy(_ column: String, as type: String) async throws {
        let value = "CAST(\(column) AS \(type))"
        try await tables.target.run(
            """
            ALTER TABLE \(tables.options.table.identifier) ALTER COLUMN \(column) TYPE \(type) USING \
            CASE WHEN cast_to_type(\(value), \(column)) IS NOT DISTINCT FROM \(column) THEN \(value) \
            ELSE error('a stored value would change') END
            """)
    }
}
