internal import MarbleProtobuf
package import MarbleRaft
package import NIOCore

/// What one `FlightData` between nodes says in its `app_metadata`. The grammar, with its field
/// numbers, is in `docs/formats/raft-wire.md`; fields that aren't known are passed over.
package struct RaftEnvelope: Sendable {
    package var hello: RaftHello?
    package var group: RaftGroupID = 0
    package var messages: [RaftMessage] = []
    /// Bytes of a user of the transport, which aren't Raft messages.
    package var foreign: ByteBuffer?

    private static let name: StaticString = "RaftEnvelope"

    // MARK: Encoding

    package func encoded() -> ByteBuffer {
        let greeting: ByteBuffer? = hello.map(Self.encode)
        let byteCountMax: Int =
            3 * Self.fieldByteCountMax + (greeting?.readableBytes ?? 0)
            + (foreign?.readableBytes ?? 0) + messages.reduce(0) { $0 + Self.byteCountMax(of: $1) }
        var buffer = ByteBufferAllocator().buffer(capacity: byteCountMax)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: byteCountMax) { bytes in
            var writer = ProtobufFieldWriter(bytes)
            if let greeting { writer.field(1, greeting) }
            writer.unsigned(2, group)
            for message in messages {
                writer.message(3, byteCountMax: Self.byteCountMax(of: message)) {
                    Self.encode(message, to: &$0)
                }
            }
            if let foreign { writer.field(4, foreign) }
            return writer.byteCount
        }
        return buffer
    }

    /// A key of up to two bytes, and a number or a length.
    private static let fieldByteCountMax: Int = 2 + ProtobufFieldWriter.varintByteCountMax

    private static func byteCountMax(of message: RaftMessage) -> Int {
        guard case .appendRequest(let append) = message.body else { return 21 * fieldByteCountMax }
        return (21 + 3 * append.termRuns.count) * fieldByteCountMax
    }

    private static func encode(_ hello: RaftHello) -> ByteBuffer {
        var writer = ProtobufWriter()
        writer.string(1, hello.clusterID)
        writer.unsigned(2, hello.nodeID)
        writer.string(3, hello.endpoint)
        writer.unsigned(4, hello.versionMin)
        writer.unsigned(5, hello.versionMax)
        writer.unsigned(6, hello.features.rawValue)
        writer.unsigned(7, hello.incarnation)
        writer.unsigned(8, hello.knownIncarnation)
        for member in hello.members { writer.element(9, member) }
        writer.unsigned(10, hello.start.number)
        writer.unsigned(11, hello.start.id)
        writer.unsigned(12, hello.knownStart.number)
        writer.unsigned(13, hello.knownStart.id)
        writer.unsigned(14, hello.acknowledged.term)
        writer.unsigned(15, hello.acknowledged.index)
        writer.string(16, hello.clientEndpoint)
        writer.unsigned(17, hello.leaderPriority)
        for start in hello.earlierStarts {
            var fields = ProtobufWriter()
            fields.unsigned(1, start.number)
            fields.unsigned(2, start.id)
            writer.message(18, fields.buffer)
        }
        var packed = ByteBuffer()
        for incarnation in hello.firstMajority?.incarnations ?? [] {
            packed.writeInteger(incarnation, endianness: .little)
        }
        writer.bytes(19, packed)
        writer.flag(20, hello.hasTakenPart)
        writer.string(21, hello.zone)
        for address in hello.addresses { writer.element(22, address) }
        writer.string(23, hello.leaderZone)
        return writer.buffer
    }

    private static func encode(_ message: RaftMessage, to writer: inout ProtobufFieldWriter) {
        let fields = RaftMessageFields(message.body)
        writer.unsigned(1, fields.kind.rawValue)
        writer.unsigned(2, message.from)
        writer.unsigned(3, message.to)
        writer.unsigned(4, message.term)
        writer.unsigned(5, fields.index)
        writer.unsigned(6, fields.logTerm)
        writer.unsigned(7, fields.lastIndex)
        writer.unsigned(8, fields.commitIndex)
        writer.unsigned(9, fields.hintIndex)
        writer.unsigned(10, fields.hintTerm)
        writer.unsigned(11, fields.sequence)
        writer.unsigned(12, fields.flag ? 1 : 0)
        writer.unsigned(13, fields.isCounted ? 1 : 0)
        for run in fields.termRuns {
            writer.message(14, byteCountMax: 2 * fieldByteCountMax) { item in
                item.unsigned(1, run.firstIndex)
                item.unsigned(2, run.term)
            }
        }
        writer.unsigned(15, message.isImpaired ? 1 : 0)
        writer.unsigned(16, message.releasedIndex)
        writer.unsigned(17, message.transitIndex)
        writer.unsigned(18, message.readEvidence.isCounted ? 1 : 0)
        writer.unsigned(19, message.readEvidence.isPoll ? 1 : 0)
        writer.unsigned(20, message.readEvidence.commitIndex)
        if message.isRejoin { writer.unsigned(21, 1) }
    }

    // MARK: Decoding

    package init(hello: RaftHello) { self.hello = hello }

    package init(group: RaftGroupID, messages: [RaftMessage]) {
        self.group = group
        self.messages = messages
    }

    package init(foreign: ByteBuffer, hello: RaftHello) {
        self.foreign = foreign
        self.hello = hello
    }

    package init(decoding bytes: ByteBuffer) throws(RaftError) {
        try bytes.withUnsafeReadableBytes { (memory) throws(RaftError) in
            var reader = FieldReader(memory, 0..<memory.count, type: Self.name)
            while let (number, type) = try reader.nextField() {
                switch number {
                case 1: hello = try Self.decodeHello(bytes.slice(try reader.range(type)))
                case 2: group = try reader.unsigned(type)
                case 3:
                    if let message = try Self.decodeMessage(memory, try reader.range(type)) {
                        messages.append(message)
                    }
                case 4: foreign = bytes.slice(try reader.range(type))
                default: try reader.skip(type)
                }
            }
        }
    }

    private typealias FieldReader = ProtobufFieldReader<RaftError>

    private static func decodeHello(_ bytes: ByteBuffer) throws(RaftError) -> RaftHello {
        var hello = RaftHello(clusterID: "", nodeID: 0, endpoint: "", incarnation: 0)
        hello.versionMin = 0
        hello.versionMax = 0
        var reader = ProtobufMessageReader<RaftError>(bytes, type: "RaftHello")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 1: hello.clusterID = try reader.string(type)
            case 2: hello.nodeID = try reader.unsigned(type)
            case 3: hello.endpoint = try reader.string(type)
            case 4: hello.versionMin = try reader.unsigned(type)
            case 5: hello.versionMax = try reader.unsigned(type)
            case 6: hello.features = RaftFeatures(rawValue: try reader.unsigned(type))
            case 7: hello.incarnation = try reader.unsigned(type)
            case 8: hello.knownIncarnation = try reader.unsigned(type)
            case 9: hello.members.append(try reader.string(type))
            case 10: hello.start.number = try reader.unsigned(type)
            case 11: hello.start.id = try reader.unsigned(type)
            case 12: hello.knownStart.number = try reader.unsigned(type)
            case 13: hello.knownStart.id = try reader.unsigned(type)
            case 14: hello.acknowledged.term = try reader.unsigned(type)
            case 15: hello.acknowledged.index = try reader.unsigned(type)
            case 16: hello.clientEndpoint = try reader.string(type)
            case 17: hello.leaderPriority = try reader.unsigned(type)
            case 18: hello.earlierStarts.append(try decodeStart(reader.bytes(type)))
            case 19: hello.firstMajority = decodeFirstMajority(try reader.bytes(type))
            case 20: hello.hasTakenPart = try reader.unsigned(type) != 0
            case 21: hello.zone = try reader.string(type)
            case 22: hello.addresses.append(try reader.string(type))
            case 23: hello.leaderZone = try reader.string(type)
            default: try reader.skip(type)
            }
        }
        return hello
    }

    private static func decodeFirstMajority(_ packed: ByteBuffer) -> FirstMajority? {
        var packed = packed
        var incarnations: [UInt64] = []
        while let incarnation = packed.readInteger(endianness: .little, as: UInt64.self) {
            incarnations.append(incarnation)
        }
        return incarnations.isEmpty ? nil : FirstMajority(incarnations: incarnations)
    }

    private static func decodeStart(_ bytes: ByteBuffer) throws(RaftError) -> RaftStart {
        var start = RaftStart()
        var reader = ProtobufMessageReader<RaftError>(bytes, type: "RaftStart")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 1: start.number = try reader.unsigned(type)
            case 2: start.id = try reader.unsigned(type)
            default: try reader.skip(type)
            }
        }
        return start
    }

    /// nil for a kind that this version doesn't know.
    private static func decodeMessage(
        _ memory: UnsafeRawBufferPointer, _ range: Range<Int>
    ) throws(RaftError) -> RaftMessage? {
        var message = RaftMessage(from: 0, to: 0, term: 0, body: .timeoutNow)
        var fields = RaftMessageFields(.timeoutNow)
        var kind: UInt64 = 0
        var reader = FieldReader(memory, range, type: "RaftMessage")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 1: kind = try reader.unsigned(type)
            case 2: message.from = try reader.unsigned(type)
            case 3: message.to = try reader.unsigned(type)
            case 4: message.term = try reader.unsigned(type)
            case 5: fields.index = try reader.unsigned(type)
            case 6: fields.logTerm = try reader.unsigned(type)
            case 7: fields.lastIndex = try reader.unsigned(type)
            case 8: fields.commitIndex = try reader.unsigned(type)
            case 9: fields.hintIndex = try reader.unsigned(type)
            case 10: fields.hintTerm = try reader.unsigned(type)
            case 11: fields.sequence = try reader.unsigned(type)
            case 12: fields.flag = try reader.unsigned(type) != 0
            case 13: fields.isCounted = try reader.unsigned(type) != 0
            case 14: fields.termRuns.append(try decodeRun(memory, try reader.range(type)))
            case 15: message.isImpaired = try reader.unsigned(type) != 0
            case 16: message.releasedIndex = try reader.unsigned(type)
            case 17: message.transitIndex = try reader.unsigned(type)
            case 18: message.readEvidence.isCounted = try reader.unsigned(type) != 0
            case 19: message.readEvidence.isPoll = try reader.unsigned(type) != 0
            case 20: message.readEvidence.commitIndex = try reader.unsigned(type)
            case 21: message.isRejoin = try reader.unsigned(type) != 0
            default: try reader.skip(type)
            }
        }
        guard let known = RaftMessageFields.Kind(rawValue: kind) else { return nil }
        fields.kind = known
        message.body = fields.body
        return message
    }

    private static func decodeRun(
        _ memory: UnsafeRawBufferPointer, _ range: Range<Int>
    ) throws(RaftError) -> RaftTermRun {
        var run = RaftTermRun(firstIndex: 0, term: 0)
        var reader = FieldReader(memory, range, type: "RaftTermRun")
        while let (number, type) = try reader.nextField() {
            switch number {
            case 1: run.firstIndex = try reader.unsigned(type)
            case 2: run.term = try reader.unsigned(type)
            default: try reader.skip(type)
            }
        }
        return run
    }
}

extension RaftEnvelope {
    /// The messages, with the entries that travel beside them.
    ///
    /// - Parameters:
    ///   - header: the entries' IPC message; empty where there are none.
    ///   - body: its body, which the entries' payloads are slices of.
    package func batch(header: ByteBuffer, body: ByteBuffer) throws(RaftError) -> RaftBatch {
        guard header.readableBytes > 0 else { return RaftBatch(messages: messages) }
        let entries = try RaftEntryBatch.decode(header: header, body: body, group: group)
        return RaftBatch(messages: messages, entries: entries)
    }
}

extension RaftError: ProtobufFailure {
    /// Bytes of a peer that aren't a message of a type.
    package static func malformed(_ type: StaticString, _ reason: String) -> RaftError {
        RaftError(.malformed, "malformed \(type) message: \(reason)")
    }
}
