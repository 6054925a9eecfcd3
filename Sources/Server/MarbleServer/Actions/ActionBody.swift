internal import MarbleJSON
internal import NIOCore
internal import Synchronization

/// The JSON body of an action. Its checks and its execution share one parse, because the body of `write_tables` contains rows.
final class ActionBody: Sendable {
    let bytes: ByteBuffer
    private let subject: String
    private let parsed: Mutex<JSONObjectReader?> = Mutex(nil)

    init(_ bytes: ByteBuffer, of kind: ServerAction) {
        (self.bytes, subject) = (bytes, "the body of \(kind.rawValue)")
    }

    /// A reader of all members. The body keeps them for the next call.
    func members() throws -> JSONObjectReader {
        let reader: JSONObjectReader = try takeMembers()
        parsed.withLock { $0 = reader }
        return reader
    }

    /// The same for the last step, which frees each member as it reads it.
    func takeMembers() throws -> JSONObjectReader {
        try parsed.withLock { $0.take() } ?? JSONObjectReader(text: bytes, subject: subject)
    }

    /// Frees the members of an action that another node will run.
    func releaseMembers() { parsed.withLock { $0 = nil } }
}
