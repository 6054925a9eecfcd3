import NIOCore

@testable import MarbleNetwork

/// A reproducible random number generator (SplitMix64).
struct PathRandom: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var value = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        value = (value ^ (value >> 27)) &* 0x94d0_49bb_1331_11eb
        return value ^ (value >> 31)
    }

    mutating func bytes(_ count: Int) -> ByteBuffer {
        let block = ByteBuffer(bytes: (0..<min(count, 4099)).map { _ in UInt8(next() & 0xFF) })
        var bytes = ByteBuffer()
        while bytes.readableBytes < count { bytes.writeImmutableBuffer(block) }
        bytes.moveWriterIndex(to: count)
        return bytes
    }
}

/// Two cores connected by simulated TCP connections, in steps of one millisecond.
final class SimulatedSession {
    struct Link {
        var roundTripMilliseconds: Int
        var bytesPerSecond: Int
    }

    final class End {
        var core = MultipathCore()
        var unwritten = ByteBuffer()
        var writtenByteCount = 0
        var received = ByteBuffer()
        var closesWhenWritten = false
    }

    /// One direction of a connection. Like TCP, it delays bytes while it is silent instead of losing them.
    final class Wire {
        var packets = CircularBuffer<(arrival: NIODeadline, bytes: ByteBuffer)>()
        var freeAt = NIODeadline.uptimeNanoseconds(0)
        var isSilent = false
        var sentByteCount = 0
    }

    let ends = [End(), End()]
    var links: [Link]
    /// By path, and then by the sending end.
    let wires: [[Wire]]
    /// The bytes that the layer above keeps in flight at most.
    var inFlightByteCountMax = Int.max
    var random: PathRandom
    private(set) var now = NIODeadline.uptimeNanoseconds(1_000_000_000)

    init(_ links: [Link], capacity: Int = 64 << 20, seed: UInt64 = 0) {
        self.links = links
        wires = links.map { _ in [Wire(), Wire()] }
        random = PathRandom(state: seed)
        for end in ends { end.core.capacity = capacity }
        for path in links.indices { reconnect(path) }
    }

    func silence(_ path: Int, _ isSilent: Bool = true) {
        for wire in wires[path] { wire.isSilent = isSilent }
    }

    /// Replaces the path's connection, and loses what was in flight on it.
    func reconnect(_ path: Int) {
        for wire in wires[path] {
            (wire.packets, wire.freeAt, wire.isSilent) = ([], now, false)
        }
        let roundTrip = TimeAmount.milliseconds(Int64(links[path].roundTripMilliseconds))
        for end in ends { end.core.attach(path, roundTrip: roundTrip, now: now) }
    }

    func reset(_ path: Int) {
        for wire in wires[path] { wire.packets = [] }
        for end in ends { end.core.detach(path, now: now) }
    }

    func run(milliseconds: Int) {
        for _ in 0..<milliseconds { step() }
    }

    /// - Returns: The milliseconds until the condition held; `nil` if it didn't within the limit.
    func run(atMost limit: Int, until condition: () -> Bool) -> Int? {
        for elapsed in 0...limit {
            if condition() { return elapsed }
            step()
        }
        return nil
    }

    func step() {
        now = now + .milliseconds(1)
        for (index, end) in ends.enumerated() {
            for path in links.indices { deliver(wires[path][1 - index], path, to: end) }
            while end.core.isReading, let bytes = end.core.read() {
                end.received.writeImmutableBuffer(bytes)
            }
            write(from: end, inFlight: end.writtenByteCount - ends[1 - index].received.writerIndex)
            for path in links.indices {
                guard let bytes = end.core.takeOutput(for: path, now: now) else { continue }
                transmit(bytes, on: wires[path][index], links[path])
            }
        }
    }

    private func write(from end: End, inFlight: Int) {
        var allowance = min(inFlightByteCountMax - inFlight, end.unwritten.readableBytes)
        while true {
            var part = end.unwritten.peekSlice(length: max(allowance, 0)) ?? ByteBuffer()
            end.core.write(&part)
            end.unwritten.moveReaderIndex(forwardBy: part.readerIndex)
            end.writtenByteCount += part.readerIndex
            allowance -= part.readerIndex
            if end.closesWhenWritten, end.unwritten.readableBytes == 0 { end.core.close(now: now) }
            end.core.advance(now: now)
            if part.readerIndex == 0 { return }
        }
    }

    private func transmit(_ bytes: ByteBuffer, on wire: Wire, _ link: Link) {
        var bytes = bytes
        wire.sentByteCount += bytes.readableBytes
        while bytes.readableBytes > 0,
            let packet = bytes.readSlice(
                length: min(bytes.readableBytes, .random(in: 1...20_000, using: &random)))
        {
            let duration = Int64(packet.readableBytes * 1_000_000_000 / link.bytesPerSecond)
            wire.freeAt = max(wire.freeAt, now) + .nanoseconds(duration)
            let delay = TimeAmount.microseconds(Int64(link.roundTripMilliseconds * 500))
            wire.packets.append((wire.freeAt + delay, packet))
        }
    }

    private func deliver(_ wire: Wire, _ path: Int, to end: End) {
        while !wire.isSilent, let packet = wire.packets.first, packet.arrival <= now {
            wire.packets.removeFirst()
            end.core.receive(packet.bytes, on: path, now: now)
        }
    }
}
