internal import Foundation
package import MarbleArrow
package import MarbleFlight
internal import MarbleJSON
internal import NIOCore

extension FlightClient {
    /// Calls the action `widen_columns`, and returns its notes.
    package func widen(_ fields: [ArrowField], of table: String) async throws -> [String] {
        let schema = Data(ArrowIPC.encodeEncapsulatedSchema(ArrowSchema(fields)))
        let body = JSONWriter.object {
            $0.member("table", table)
            $0.member("schema", schema.base64EncodedString())
        }
        let answer = try await JSONValue(
            parsing: result(of: "widen_columns", body), subject: "the result")
        return answer["notes"]?.arrayValue?.compactMap(\.stringValue) ?? []
    }
}
