internal import MarbleJSON
internal import NIOCore

/// The condition that some tables haven't changed after a log index.
package struct UnchangedTables: Sendable {
    let names: [String]
    let index: UInt64

    package init(_ names: [String], since index: UInt64) {
        (self.names, self.index) = (names, index)
    }

    /// Appends the condition's members to the JSON object of a `write_tables` action.
    func added(to body: consuming ByteBuffer) -> ByteBuffer {
        guard !names.isEmpty else { return body }
        var members = JSONWriter.object {
            $0.member("unchanged_since", index)
            $0.key("unchanged_tables")
            $0.array(names) { $0.value($1) }
        }
        members.moveReaderIndex(forwardBy: 1)
        body.moveWriterIndex(to: body.writerIndex - 1)
        body.writeString(",")
        body.writeBuffer(&members)
        return body
    }
}
