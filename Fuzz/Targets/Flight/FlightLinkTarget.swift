import MarbleArrowNIO
import NIOCore

@testable import MarbleFlight

/// The link extension of a server that echoes messages, after both ends have announced it.
///
/// The first byte selects whether the server authenticates. Each step then starts with an operation byte:
///
/// | Operation | Arguments | Effect |
/// |---|---|---|
/// | 0 | A frame as for ``FlightFramesTarget`` | That frame or request |
/// | 1 | The same, with a type from 0 to 2 | That link frame |
/// | 2 | Stream, kind, KiB | A valid message in one block. Bit 0 of the kind selects the codec, and bit 1 adds noise. |
/// | 3 | A number | A pause of its square in milliseconds |
/// | 4 | None | A receipt for each outstanding mark |
struct FlightLinkTarget {
    private static let linkType: UInt8 = 0xF0
    private static let markType: UInt8 = 0xF1
    private static let receiptType: UInt8 = 0xF2

    private let server: EmbeddedServer
    /// The marks of each end that the other end has yet to answer.
    private var serverMarkCount = 0
    private var ownMarkCount = 0

    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        var input = FuzzInput(bytes)
        let server = EmbeddedServer(authenticates: input.bool(), supportsLinks: true)
        var target = FlightLinkTarget(server: server)
        target.negotiate()
        while !input.isEmpty, server.isOpen { target.step(&input) }
        let isOpen = server.isOpen
        server.end()
        return isOpen ? .accepted : .refused
    }

    /// The payload of one `COMPRESSED_DATA` frame.
    static func runBlock(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        guard let block = try? CompressedBlock(payload: ByteBuffer(copying: bytes)),
            let data = block.decompressed()
        else { return .refused }
        precondition(CompressedBlock.byteCountRange.contains(data.readableBytes))
        precondition(data.readableBytes == block.byteCount)
        for codec in [FlightLinkCodec.lz4, .zstd] {
            let again = CompressedBlock(compressing: data, with: codec, byteCountMax: 1 << 18)
            precondition(again?.decompressed() == data)
        }
        return .accepted
    }

    /// Also opens the windows, so that only the link limits what the server sends.
    private mutating func negotiate() {
        let window: UInt32 = 1 << 30
        var settings = ByteBuffer()
        settings.writeMultipleIntegers(UInt16(0xF14D), UInt32(1), UInt16(4), window)
        check(server.receive(ByteBuffer(string: "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")))
        send(4, on: 0, settings)
        send(8, on: 0, ByteBuffer(integer: window))
        precondition(serverMarkCount == 1, "the link isn't negotiated")
    }

    private mutating func step(_ input: inout FuzzInput) {
        switch input.byte() % 5 {
        case 0:
            check(server.receive(FlightFramesTarget.frame(&input)))
        case 1:
            let (type, flags, stream) = (input.byte(), input.byte(), input.byte())
            let payload = ByteBuffer(copying: input.take(Int(input.number(UInt16.self))))
            send(Self.linkType + type % 3, flags: flags, on: stream, payload)
        case 2:
            let (stream, kind, size) = (input.byte(), input.byte(), input.byte())
            send(Self.linkType, on: stream, Self.block(kind: kind, kibibytes: Int(size % 127) + 1))
        case 3:
            let root = Int64(input.byte())
            check(server.wait(.milliseconds(root * root)))
        default:
            for _ in 0..<serverMarkCount { send(Self.receiptType, on: 0, ByteBuffer()) }
        }
    }

    private static func block(kind: UInt8, kibibytes: Int) -> ByteBuffer {
        var body = ByteBuffer()
        var noise: UInt64 = 0
        for position in 0..<kibibytes * 128 {
            // The last quarter always compresses.
            if kind & 2 != 0, position < kibibytes * 96 {
                noise = noise &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            }
            body.writeInteger(noise)
        }
        var message = FlightData(dataBody: body).serialized()
        var data = ByteBuffer()
        data.writeMultipleIntegers(UInt8(0), UInt32(message.readableBytes))
        data.writeBuffer(&message)
        let codec: FlightLinkCodec = kind & 1 == 0 ? .lz4 : .zstd
        guard let block = CompressedBlock(compressing: data, with: codec, byteCountMax: 1 << 18)
        else { fatalError("the data can't be compressed") }
        var payload = ByteBuffer()
        payload.writeMultipleIntegers(codec.rawValue, UInt32(block.byteCount))
        payload.writeImmutableBuffer(block.bytes)
        return payload
    }

    private mutating func send(
        _ type: UInt8, flags: UInt8 = 0, on stream: UInt8, _ payload: ByteBuffer
    ) {
        if type == Self.markType { ownMarkCount += 1 }
        if type == Self.receiptType { serverMarkCount = max(0, serverMarkCount - 1) }
        check(server.receive(FlightFramesTarget.frame(type, flags, stream, payload)))
    }

    /// The server's output consists of whole frames, and its link frames are valid.
    private mutating func check(_ output: ByteBuffer) {
        var rest = output
        while let (head, _, _) = rest.readMultipleIntegers(as: (UInt32, UInt8, UInt32).self) {
            guard let payload = rest.readSlice(length: Int(head >> 8)) else {
                fatalError("the server sent part of a frame")
            }
            switch UInt8(truncatingIfNeeded: head) {
            case Self.linkType:
                precondition((try? CompressedBlock(payload: payload))?.decompressed() != nil)
            case Self.markType:
                serverMarkCount += 1
            case Self.receiptType:
                ownMarkCount -= 1
                precondition(ownMarkCount >= 0, "a receipt answers no mark")
            default:
                break
            }
        }
        precondition(rest.readableBytes == 0, "the server sent part of a frame")
    }
}
