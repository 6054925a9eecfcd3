internal import Foundation
internal import MarbleFlight

/// JSON for tickets, options and actions.
enum JSONText {
    /// - Throws: `invalidArgument` with what a value says that can't be encoded.
    static func object(_ members: [String: any Encodable]) throws(FlightError) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        do {
            let data = try encoder.encode(members.mapValues(AnyValue.init))
            return String(decoding: data, as: UTF8.self)
        } catch {
            // Only parameters are of types that aren't known here.
            throw FlightError(
                .invalidArgument, "a parameter can't be encoded: \(error)", cause: error)
        }
    }

    private struct AnyValue: Encodable {
        var value: any Encodable

        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(value)
        }
    }
}
