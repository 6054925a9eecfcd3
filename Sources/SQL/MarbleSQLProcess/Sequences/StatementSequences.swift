internal import Foundation
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import Synchronization

/// The SQL process's request for values of a sequence. The reply has them as 64-bit integers.
package struct SQLSequenceRequest: Codable, Sendable {
    package static let action: String = "nextval"

    /// Identifies the statement.
    package var token: String
    /// The stored name.
    package var name: String
    package var count: Int
}

/// The sequences that one statement names. A temporary macro hides DuckDB's `nextval`, and gets their values from the node.
final class StatementSequences: Sendable {
    private let arguments: [String]
    private let token: String
    private let node: NodeTables
    private let firstFailure: Mutex<FlightError?> = Mutex(nil)

    /// Nil if it names none.
    init?(_ request: SQLRequest, node: NodeTables) {
        let parts: [String] = request.change.map { $0.preparations + $0.steps + [$0.result] } ?? []
        arguments = Set(
            ([request.sql] + parts + (request.names?.views.map(\.query) ?? [])).flatMap(
                SequenceCall.arguments(in:))
        ).sorted()
        guard !arguments.isEmpty, let token = request.transaction else { return nil }
        (self.token, self.node) = (token, node)
    }

    var failure: FlightError? { firstFailure.withLock { $0 } }

    /// - Parameter source: its number in the database.
    func macro(source: Int64) -> String {
        let list: String = arguments.map(\.sqlText).joined(separator: ", ")
        return
            "CREATE TEMP MACRO nextval(marble_name) AS \(SequenceFunction.name)(\(source), coalesce(list_position([\(list)], marble_name), 0) - 1)"
    }

    /// Blocks until the node has answered.
    func next(_ count: Int, of position: Int) throws(FlightError) -> [UInt8] {
        guard arguments.indices.contains(position) else {
            throw SequenceReferences.needsLiteral.status
        }
        let request: SQLSequenceRequest = SQLSequenceRequest(
            token: token, name: SequenceCall.storedName(arguments[position]), count: count)
        do throws(FlightError) {
            let values: Data = try BlockingCall { [node] () throws(FlightError) in
                try await node.call(SQLSequenceRequest.action, request)
            }.wait()
            guard values.count == 8 * count else {
                throw FlightError(.internal, "the node returned another number of sequence values")
            }
            return Array(values)
        } catch {
            firstFailure.withLock { $0 = $0 ?? error }
            throw error
        }
    }
}
