package import NIOCore

/// A message on a subflow after the handshake. `docs/formats/multipath.md` specifies the format.
package enum MultipathFrame: Equatable {
    /// A part of the stream. An empty payload ends the stream.
    case segment(sequence: UInt64, payload: ByteBuffer)
    /// The number of segments and probes received on this subflow, and the total charge that the other end may send.
    case acknowledgement(frameCount: UInt64, credit: UInt64)
    /// Requests an acknowledgement.
    case probe
    /// A path may have failed. `isFirstHand`: the sender has observed that in this session.
    case warning(isFirstHand: Bool)

    fileprivate enum Kind: UInt8 {
        case segment = 1
        case acknowledgement = 2
        case probe = 3
        case warning = 4
        case firstHandWarning = 5

        var headerByteCount: Int {
            switch self {
            case .segment: 11
            case .acknowledgement: 17
            case .probe, .warning, .firstHandWarning: 1
            }
        }
    }

    static let payloadByteCountMax: Int = 16 << 10
    /// Each end's credit before the first acknowledgement.
    static let initialCredit: Int = 256 << 10

    /// The credit that a segment consumes. The constant bounds the number of tiny segments that a receiver holds.
    static func charge(payloadByteCount: Int) -> UInt64 { UInt64(payloadByteCount) + 128 }

    /// Appends the frame's bytes.
    package func encode(into bytes: inout ByteBuffer) {
        switch self {
        case .segment(let sequence, let payload):
            bytes.writeMultipleIntegers(
                Kind.segment.rawValue, UInt16(payload.readableBytes), sequence)
            bytes.writeImmutableBuffer(payload)
        case .acknowledgement(let frameCount, let credit):
            bytes.writeMultipleIntegers(Kind.acknowledgement.rawValue, frameCount, credit)
        case .probe:
            bytes.writeInteger(Kind.probe.rawValue)
        case .warning(let isFirstHand):
            bytes.writeInteger((isFirstHand ? Kind.firstHandWarning : .warning).rawValue)
        }
    }
}

/// Decodes the frames of one subflow from bytes that are split anywhere. It holds at most one incomplete frame.
package struct MultipathFrameDecoder {
    private var partial = ByteBuffer()

    /// Creates a decoder at a frame boundary.
    package init() {}

    /// Whether a segment has arrived in part.
    var isInsideSegment: Bool {
        partial.readableBytesView.first == MultipathFrame.Kind.segment.rawValue
    }

    /// Consumes the next frame from `bytes`, or all of `bytes` if they don't complete a frame.
    package mutating func next(
        from bytes: inout ByteBuffer
    ) throws(MultipathError) -> MultipathFrame? {
        if partial.readableBytes == 0, try Self.missingByteCount(in: bytes) == 0 {
            return Self.read(from: &bytes)
        }
        while case let missing = try Self.missingByteCount(in: partial), missing > 0 {
            guard bytes.readableBytes > 0,
                let part = bytes.readSlice(length: min(missing, bytes.readableBytes))
            else { return nil }
            partial.writeImmutableBuffer(part)
        }
        defer { partial = ByteBuffer() }
        return Self.read(from: &partial)
    }

    /// A lower bound of the bytes that the first frame lacks; 0 if it is complete.
    private static func missingByteCount(in bytes: ByteBuffer) throws(MultipathError) -> Int {
        guard let code = bytes.getInteger(at: bytes.readerIndex, as: UInt8.self) else { return 1 }
        guard let kind = MultipathFrame.Kind(rawValue: code) else {
            throw .protocolViolation("unknown frame type \(code)")
        }
        var byteCount = kind.headerByteCount
        if kind == .segment,
            let length = bytes.getInteger(at: bytes.readerIndex + 1, as: UInt16.self)
        {
            guard Int(length) <= MultipathFrame.payloadByteCountMax else {
                throw .protocolViolation("a segment of \(length) bytes")
            }
            byteCount += Int(length)
        }
        return max(byteCount - bytes.readableBytes, 0)
    }

    private static func read(from bytes: inout ByteBuffer) -> MultipathFrame? {
        switch bytes.readInteger(as: UInt8.self).flatMap(MultipathFrame.Kind.init) {
        case .segment:
            guard let (length, sequence) = bytes.readMultipleIntegers(as: (UInt16, UInt64).self)
            else { return nil }
            return bytes.readSlice(length: Int(length)).map {
                .segment(sequence: sequence, payload: $0)
            }
        case .acknowledgement:
            return bytes.readMultipleIntegers(as: (UInt64, UInt64).self).map {
                .acknowledgement(frameCount: $0, credit: $1)
            }
        case .probe: return .probe
        case .warning: return .warning(isFirstHand: false)
        case .firstHandWarning: return .warning(isFirstHand: true)
        case nil: return nil
        }
    }
}
