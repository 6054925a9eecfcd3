import MarbleNetwork
import NIOCore

/// The input of a multi-path stream's subflows.
///
/// The input is a sequence of steps, each with an operation byte: the low two bits select the path, the next three the
/// operation, and one byte of argument follows.
enum MultipathTarget {
    static func run(_ bytes: UnsafeRawBufferPointer) -> FuzzTarget.Outcome {
        let whole = ByteBuffer(copying: bytes)
        if let request = SubflowRequest(decoding: whole) {
            precondition(request.encoded == whole.peekSlice(length: SubflowRequest.byteCount))
            return .accepted
        }
        var input = FuzzInput(bytes)
        var now = NIODeadline.uptimeNanoseconds(1_000_000_000)
        var core = MultipathCore()
        for path in 0..<2 { core.attach(path, roundTrip: .milliseconds(1), now: now) }
        var readByteCount = 0
        while !input.isEmpty, core.outcome == nil {
            let (operation, argument) = (Int(input.byte()), Int(input.byte()))
            let path = operation & 3
            switch operation >> 2 & 7 {
            case 0: core.attach(path, roundTrip: .milliseconds(Int64(argument)), now: now)
            case 1: core.detach(path, now: now)
            case 2: now = now + .milliseconds(Int64(argument * argument))
            case 3 where argument == 0: core.close(now: now)
            case 3:
                var written = ByteBuffer(repeating: 0, count: argument * argument)
                core.write(&written)
            case 4: core.isReading.toggle()
            default: core.receive(ByteBuffer(copying: input.take(argument)), on: path, now: now)
            }
            while core.isReading, let read = core.read() { readByteCount += read.readableBytes }
            core.advance(now: now)
            for path in 0..<4 { core.takeOutput(for: path, now: now).map(checkRoundTrip) }
        }
        precondition(readByteCount <= bytes.count)
        if case .failed(.protocolViolation) = core.outcome { return .refused }
        return .accepted
    }

    /// The core's output consists of whole frames, which encode to the same bytes.
    private static func checkRoundTrip(_ output: ByteBuffer) {
        var (rest, encoded, decoder) = (output, ByteBuffer(), MultipathFrameDecoder())
        while let frame = try? decoder.next(from: &rest) { frame.encode(into: &encoded) }
        precondition(encoded == output)
    }
}
