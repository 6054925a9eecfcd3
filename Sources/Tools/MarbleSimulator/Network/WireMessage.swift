internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A batch of messages as the bytes that travel (`docs/formats/raft-wire.md`), by the codec of production.
struct WireMessage: Sendable {
    /// The parts of the `FlightData`, in the order in which they leave.
    private var parts: [(kind: Part, bytes: ByteBuffer)]
    /// Whether it is as it was sent.
    private(set) var isWhole = true

    private enum Part { case envelope, header, body }

    init(_ batch: RaftBatch, group: RaftGroupID = NodeProcess.groupID) {
        let envelope = RaftEnvelope(group: group, messages: batch.messages)
        parts = [(.envelope, envelope.encoded())]
        guard !batch.entries.isEmpty else { return }
        let (header, body) = RaftEntryBatch.encode(batch.entries, group: group)
        parts += [(.header, header), (.body, body)]
    }

    var byteCount: Int { parts.reduce(0) { $0 + $1.bytes.readableBytes } }

    /// What has arrived of it when the connection breaks after so many bytes.
    ///
    /// - Parameter hasEntriesFirst: fields may be written in any order.
    func cut(after byteCount: Int, hasEntriesFirst: Bool) -> WireMessage {
        var cut = self
        cut.isWhole = false
        cut.parts = []
        var left = byteCount
        let isReordered = hasEntriesFirst && parts.count > 1
        for (kind, bytes) in isReordered ? parts[1...] + parts[..<1] : parts[...] {
            let length = min(left, bytes.readableBytes)
            left -= length
            cut.parts.append((kind, bytes.getSlice(at: bytes.readerIndex, length: length) ?? bytes))
        }
        return cut
    }

    /// Reads the bytes as a node does.
    ///
    /// - Returns: nil for what a node passes over: messages of another group, or not from `sender` to `receiver`.
    func batch(
        from sender: RaftNodeID, to receiver: RaftNodeID, group: RaftGroupID = NodeProcess.groupID
    ) throws(RaftError) -> RaftBatch? {
        let envelope = try RaftEnvelope(decoding: bytes(.envelope))
        let batch = try envelope.batch(header: bytes(.header), body: bytes(.body))
        let isOurs = batch.messages.allSatisfy { $0.from == sender && $0.to == receiver }
        return envelope.group == group && isOurs ? batch : nil
    }

    private func bytes(_ kind: Part) -> ByteBuffer {
        parts.first { $0.kind == kind }?.bytes ?? ByteBuffer()
    }

    func add(to hash: inout Fingerprint) {
        for part in parts { hash.add(part.bytes) }
    }
}

extension WireMessage: CustomStringConvertible {
    var description: String {
        let envelope = try? RaftEnvelope(decoding: bytes(.envelope))
        let messages = (envelope?.messages ?? []).map { "t\($0.term) \($0.body)" }
        return (isWhole ? "" : "cut after \(byteCount) bytes: ") + messages.joined(separator: "; ")
    }
}
