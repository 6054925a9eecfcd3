internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLService
internal import NIOCore

/// Applies the grants of a caller to the options of its `do_put` batches.
struct BatchAccess: Sendable {
    private let tables: TableAccess
    /// Gives the caller's write sessions a namespace of their own. A batch in another caller's session would make that caller's
    /// next batch count as a duplicate, and would return that session's outcomes.
    private let sessionPrefix: String

    private static let sessionByteCountMax: Int = 255

    /// Nil for a caller without grants.
    init?(_ tables: TableAccess) {
        guard let name = tables.restrictedName else { return nil }
        self.tables = tables
        sessionPrefix = JSONValue.quoted(name) + "/"
    }

    /// The name under which the cluster stores one of the caller's sessions.
    func storedName(ofSession name: String) throws(FlightError) -> String {
        let byteCountMax: Int = max(Self.sessionByteCountMax - sessionPrefix.utf8.count, 0)
        guard !name.isEmpty, name.utf8.count <= byteCountMax else {
            throw FlightError(
                .invalidArgument,
                "\"session\" must have 1 to \(byteCountMax) bytes, not \(name.utf8.count), because it is stored with the caller's name"
            )
        }
        return sessionPrefix + name
    }

    /// Checks the messages in order, and puts their sessions into the caller's namespace.
    ///
    /// - Returns: the refusal of the first message that isn't permitted, which is removed with all that follow it.
    func admit(_ messages: inout [FlightData]) -> FlightError? {
        for position in messages.indices where messages[position].appMetadata.readableBytes > 0 {
            do {
                messages[position].appMetadata = try admitted(messages[position].appMetadata)
            } catch {
                messages.removeSubrange(position...)
                return FlightError(answering: error)
            }
        }
        return nil
    }

    /// Malformed options are left for the table's writer to refuse.
    private func admitted(_ options: ByteBuffer) throws -> ByteBuffer {
        guard let value = try? JSONValue(parsing: options, subject: "app_metadata") else {
            return options
        }
        for case let table? in (value["unchanged_tables"]?.arrayValue ?? []).map(\.stringValue) {
            try tables.require(.reader, table: table, for: "\"unchanged_tables\"")
        }
        guard let session = value["session"]?.stringValue else { return options }
        return value.object(setting: "session", to: try storedName(ofSession: session))
    }
}

extension JSONValue {
    /// The text of an object in which one member is added or replaced.
    func object(setting key: String, to text: String) -> ByteBuffer {
        JSONWriter.object { writer in
            for member in members ?? [] where member.key != key {
                writer.member(member.key, member.value)
            }
            writer.member(key, text)
        }
    }
}
