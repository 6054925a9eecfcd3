package import MarbleFlight
internal import MarbleProtobuf
internal import MarbleQuery
package import MarbleSQLService
internal import NIOCore

/// Encodes what `marble restore --table` exchanges with a node (`docs/formats/backup.md`).
package enum RestoreMessages {
    /// This field of `DoPutUpdateResult` has the notices.
    static let noticesField: UInt64 = 1000

    /// Returns the descriptor of the `do_put`, which is a `CommandStatementIngest`.
    ///
    /// - Parameter schema: nil if `table` is a stored name.
    package static func descriptor(
        of request: RestoreRequest, table: String, schema: String?, isReplacing: Bool
    ) -> FlightDescriptor {
        var (definition, option): (ProtobufWriter, ProtobufWriter) = (
            ProtobufWriter(), ProtobufWriter()
        )
        let ifThere: IngestRequest.IfThere = isReplacing ? .replace : .fail
        definition.unsigned(1, IngestRequest.IfMissing.create.rawValue)
        definition.unsigned(2, ifThere.rawValue)
        option.string(1, RestoreRequest.optionName)
        option.string(2, request.jsonText)
        let command: ByteBuffer = FlightSQLCommand.encode("CommandStatementIngest") {
            $0.message(1, definition.buffer)
            $0.string(2, table)
            $0.string(3, schema ?? "")
            $0.message(1000, option.buffer)
        }
        return .command(command)
    }

    /// Returns the notices of the node's answer.
    package static func notices(in result: FlightPutResult) throws(FlightError) -> [String] {
        try ProtobufFields(result.appMetadata).texts(noticesField)
    }
}
