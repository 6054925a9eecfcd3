internal import MarbleDB
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// Adds a warning to the messages of a scan or a change stream while its table is a failed materialized view, or depends on one.
struct FailedViewSink: MessageSink {
    enum Place {
        /// The metadata of the schema has the warning.
        case schema
        /// The JSON in each message's metadata has the warning, because the view can fail and recover during the stream.
        case summaries
    }

    let writer: FlightWriter<FlightData>
    let allowance: (any ReadAllowance)?
    let table: String
    let place: Place
    let database: Database
    let access: TableAccess

    private var warnings: [String] {
        FailedViewWarnings(database, for: access)?.messages(about: [table]) ?? []
    }

    func write(_ message: StreamMessage, isFollowed: Bool) async throws {
        var data = FlightData(message)
        switch place {
        case .schema
        where message.body.readableBytes == 0 && message.appMetadata.readableBytes == 0:
            data = ResultNotices.adding(warnings, toSchemaIn: data)
        case .summaries where message.appMetadata.readableBytes > 0:
            data.appMetadata = try addingWarnings(to: message.appMetadata)
        case .schema, .summaries: break
        }
        try await writer.write(data, isFollowed: isFollowed)
    }

    private func addingWarnings(to summary: ByteBuffer) throws -> ByteBuffer {
        guard case let warnings = warnings, !warnings.isEmpty,
            case .object(let members) = try JSONValue(parsing: summary, subject: "the summary")
        else { return summary }
        return JSONWriter.object { writer in
            for member in members { writer.member(member.key, member.value) }
            writer.member("notices", strings: warnings)
        }
    }
}
