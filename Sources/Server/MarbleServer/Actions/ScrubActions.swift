internal import MarbleEngine
internal import MarbleJSON
internal import MarbleReplication
internal import NIOCore

/// The actions that show and start the scrubbing of this node's files.
struct ScrubActions: Sendable {
    let engine: Engine

    func startScrub(_ reader: JSONObjectReader) throws -> ByteBuffer {
        try reader.finish()
        try engine.scrubber.requestPass()
        return try scrub(reader)
    }

    func scrub(_ reader: JSONObjectReader) throws -> ByteBuffer {
        try reader.finish()
        let status: ScrubStatus = engine.scrubber.status
        let isRunning: Bool = status.isRequested || status.current != nil
        let state: String = !engine.scrubber.isEnabled ? "off" : isRunning ? "running" : "idle"
        return JSONWriter.object { writer in
            writer.member("node_id", engine.node.id)
            writer.member("state", state)
            writer.member(
                "age_ms",
                orNull: engine.node.condition.scrubAge.map { UInt64(max($0 / .milliseconds(1), 0)) }
            )
            writer.member("passes", status.passCount)
            writer.member("error", status.failure.map(JSONValue.string) ?? JSONValue.null)
            writer.member("current", tally: status.current)
            writer.member("last", tally: status.last)
        }
    }
}

extension JSONWriter {
    fileprivate mutating func member(_ name: String, tally: ScrubStatus.Tally?) {
        guard let tally else { return member(name, JSONValue.null) }
        object(name) {
            $0.member("files", tally.fileCount)
            $0.member("bytes", tally.byteCount)
            $0.member("damaged_files", tally.damagedCount)
            $0.member("damage", strings: tally.damage)
        }
    }
}
