internal import Foundation

/// What a running source or sink reports, as JSON in a named position (`docs/formats/sources.md`).
package struct ConnectorStatus: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable {
        case copying, following, retrying, failed, stopped
    }

    /// Something that needs attention while the source continues.
    package struct Problem: Codable, Sendable, Hashable {
        package enum Kind: String, Codable, Sendable, CaseIterable {
            /// A table is not followed, or its views and sinks read the table that it has replaced.
            case stoppedTable = "stopped_table"
            /// A lock or an open transaction upstream delays a copy, or a topic's messages.
            case waiting
            /// Nearly all recent messages were rejected.
            case rejecting
            /// A sink returns the source's rows to it, or another source discards them.
            case conflict
            /// An appending sink of a table may lack or repeat rows that are beyond its retention.
            case inexactSinks = "inexact_sinks"
            /// Compaction may have removed tombstones before a Kafka source read them.
            case missedDeletes = "missed_deletes"
        }

        package var kind: Kind
        /// The target table that it concerns.
        package var table: String?
        /// The cause and the remedy.
        package var message: String

        package init(_ kind: Kind, table: String? = nil, _ message: String) {
            (self.kind, self.table, self.message) = (kind, table, message)
        }

        /// The problem as the log prints it.
        package var line: String { "\(heading): \(oneLine(message))" }

        var heading: String {
            (kind == .stoppedTable ? "stopped" : kind.rawValue)
                + (table.map { " (table \"\(oneLine($0))\")" } ?? "")
        }
    }

    /// Where a sink delivers the changes of its hold.
    package struct Outflow: Codable, Sendable, Equatable {
        let destination: ExternalID
        let hold: String

        package init(destination: ExternalID, hold: String) {
            self.destination = destination
            self.hold = hold
        }
    }

    /// `postgres`, `kafka` or `iceberg`.
    package var kind: String
    package var state: State
    /// The committed upstream position, for people.
    package var position: String?
    /// The age of the last committed change while there are further ones; 0 if there are none.
    package var lagSeconds: Double?
    /// The time for which a sink gathers changes on purpose.
    package var intervalSeconds: Double?
    /// What remains upstream: bytes of PostgreSQL's log, or messages of Kafka.
    package var backlog: UInt64?
    /// The rows and changes that the command has read since its start.
    package var rows: UInt64 = 0
    /// Those of them that went to an error table.
    package var rejectedRows: UInt64 = 0
    /// The last error, which may have passed.
    package var error: String?
    /// Nil if there are none.
    package var problems: [Problem]?
    /// The number of problems by kind. Only a stored status has it, because its list can be incomplete.
    var problemCounts: [String: Int]?
    /// Only a sink has it, once it has identified its destination.
    package var outflow: Outflow?
    /// Since 1970, by the command's clock.
    package var reportedMilliseconds: Int64 = 0

    /// Follows the source's name in the name of the position.
    package static let suffix: String = ConnectorRole.source.statusSuffix
    package static let reportInterval: Duration = .seconds(5)

    package init(kind: String, state: State) { (self.kind, self.state) = (kind, state) }

    /// Replaces the problems of one kind with at most one problem.
    package mutating func replaceProblems(of kind: Problem.Kind, with problem: Problem?) {
        var all = (problems ?? []).filter { $0.kind != kind }
        if let problem { all.append(problem) }
        problems = all.isEmpty ? nil : all
    }
}

/// The values of a source's positions.
package enum PositionJSON {
    package static func text(of value: some Encodable) throws -> String {
        let encoder: JSONEncoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(value), as: UTF8.self)
    }

    /// Nil if the text has another form.
    package static func value<Value: Decodable>(of text: String) -> Value? {
        try? JSONDecoder().decode(Value.self, from: Data(text.utf8))
    }
}
