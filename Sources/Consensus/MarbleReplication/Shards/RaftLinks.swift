package import MarbleRaft
package import NIOCore

/// Names an entry of a shard. By Raft's log matching property, every log that has this index and term has the same payload.
package struct RaftLink: Sendable, Equatable {
    package var shard: Int
    package var index: RaftIndex
    package var term: RaftTerm

    package init(shard: Int, index: RaftIndex, term: RaftTerm) {
        self.shard = shard
        self.index = index
        self.term = term
    }

    /// What a state machine gets instead of the entry, on a node that doesn't have it: the shard's number.
    package var placeholder: ByteBuffer { Self.placeholders[shard & 0xFF] }

    /// A node of a large cluster needs one for most links.
    private static let placeholders: [ByteBuffer] = (0...UInt8.max).map { ByteBuffer(integer: $0) }

    /// The shard that an attachment is the placeholder for; nil if it is an entry.
    package static func shard(ofPlaceholder attachment: ByteBuffer) -> Int? {
        attachment.withUnsafeReadableBytes { $0.count == 1 ? Int($0[0]) : nil }
    }
}

/// The trailer of a root entry that refers to shards (`docs/formats/shards.md`).
package struct RaftLinks: Sendable, Equatable {
    package enum Kind: UInt32, Sendable {
        /// The command is applied together with the payloads of the linked entries.
        case command = 0
        /// There is no command. No later entry links to a shard's entries up to the given index.
        case release = 1
    }

    package var kind: Kind
    /// The root's term, whose leader was known before the linked entries were proposed. No other leader accepts the entry.
    package var rootTerm: RaftTerm
    package var links: [RaftLink]

    private static let linkByteCount = 24
    private static let endByteCount = 16

    package init(_ kind: Kind = .command, rootTerm: RaftTerm, links: [RaftLink]) {
        self.kind = kind
        self.rootTerm = rootTerm
        self.links = links
    }

    /// The payload of an entry with these links.
    package func appended(to command: ByteBuffer, inlining piece: ByteBuffer? = nil) -> ByteBuffer {
        let byteCount: Int = command.readableBytes + (piece.map { $0.readableBytes + 16 } ?? 0)
        var payload = ByteBufferAllocator().buffer(
            capacity: byteCount + links.count * Self.linkByteCount + Self.endByteCount)
        payload.writeImmutableBuffer(command)
        if let piece { Self.inline(piece, into: &payload) }
        for link in links {
            payload.writeMultipleIntegers(
                UInt64(link.shard), link.index, link.term, endianness: .little)
        }
        payload.writeMultipleIntegers(
            rootTerm, UInt32(links.count), kind.rawValue, endianness: .little)
        return payload
    }

    /// Appends a piece to the body of a record that has no trailer.
    package static func inline(_ piece: ByteBuffer, into record: inout ByteBuffer) {
        record.writeInteger(UInt64(piece.readableBytes), endianness: .little)
        record.writeImmutableBuffer(piece)
        record.writeRepeatingByte(0, count: -piece.readableBytes & 7)
    }

    /// What the trailer of a payload claims, without validating it.
    package static func linkCount(in payload: ByteBuffer) -> UInt32? {
        payload.getInteger(at: payload.writerIndex - 8, endianness: .little)
    }

    /// Separates a payload into its command and its trailer; nil if it has no valid trailer.
    package static func split(_ payload: ByteBuffer) -> (command: ByteBuffer, trailer: RaftLinks)? {
        let trailer: RaftLinks? = payload.withUnsafeReadableBytes(trailer(of:))
        return trailer.map { (command(of: payload), $0) }
    }

    /// A payload without its trailer, whose links it doesn't check; empty if the payload is too short for that trailer.
    static func command(of payload: ByteBuffer) -> ByteBuffer {
        let trailerByteCount: Int = endByteCount + Int(linkCount(in: payload) ?? 0) * linkByteCount
        var command: ByteBuffer = payload
        command.moveWriterIndex(
            to: max(payload.writerIndex - trailerByteCount, payload.readerIndex))
        return command
    }

    private static func trailer(of bytes: UnsafeRawBufferPointer) -> RaftLinks? {
        func number(at offset: Int) -> UInt64 {
            UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
        let end: Int = bytes.count - endByteCount
        guard end >= 0, let kind = Kind(rawValue: UInt32(number(at: end + 8) >> 32)),
            case let count = Int(number(at: end + 8) & 0xFFFF_FFFF), count <= end / linkByteCount
        else { return nil }
        var links: [RaftLink] = []
        links.reserveCapacity(count)
        for start in stride(from: end - count * linkByteCount, to: end, by: linkByteCount) {
            guard case let shard = number(at: start), shard < ShardPool.countMax else { return nil }
            links.append(
                RaftLink(
                    shard: Int(shard), index: number(at: start + 8), term: number(at: start + 16)))
        }
        return RaftLinks(kind, rootTerm: number(at: end), links: links)
    }
}
