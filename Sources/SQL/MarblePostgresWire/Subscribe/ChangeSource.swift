package import MarbleArrow
package import MarbleFlight
package import MarbleJSON
package import NIOCore

/// The node's change streams. Its user checks the client's permissions.
package protocol ChangeSource: Sendable {
    /// Begins the stream of a ticket, as `docs/usage/changes.md` describes it.
    func open(_ ticket: JSONValue, for client: SocketAddress?, memory: CallerMemory) async throws
        -> any ChangeStream
}

/// A change stream that advances only on demand. Releasing it ends it.
package protocol ChangeStream: AnyObject {
    /// Its last columns are `_operation` and `_index`.
    var schema: ArrowSchema { get }

    /// Nil at the end of a stream that doesn't follow. An idle stream returns a message without rows every few seconds.
    func next() async throws -> ChangeMessage?
}

package struct ChangeMessage: Sendable {
    let rows: ArrowRecordBatch
    /// All changes up to this index are in this message or earlier ones; nil during the snapshot.
    let index: Int64?
    /// The index at which the table's columns have changed, which ends the stream.
    let columnChange: Int64?

    package init(rows: ArrowRecordBatch, index: Int64?, columnChange: Int64?) {
        (self.rows, self.index, self.columnChange) = (rows, index, columnChange)
    }
}
