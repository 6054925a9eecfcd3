import CMarbleCRC
import MarbleEnvironment
import MarbleLog
import Testing

@Suite("CRC32C")
struct CRC32CTests {
    @Test("of RFC 3720's examples is what the RFC says")
    func published() {
        #expect(Array("123456789".utf8).withUnsafeBytes { CRC32C.checksum($0) } == 0xE306_9283)
        #expect(
            [UInt8](repeating: 0, count: 32).withUnsafeBytes { CRC32C.checksum($0) } == 0x8A91_36AA)
        #expect(
            [UInt8](repeating: 0xFF, count: 32).withUnsafeBytes { CRC32C.checksum($0) }
                == 0x62A8_AB43)
        #expect([UInt8]((0..<32)).withUnsafeBytes { CRC32C.checksum($0) } == 0x46DD_794E)
        #expect(CRC32C.checksum(UnsafeRawBufferPointer(start: nil, count: 0), continuing: 5) == 5)
    }

    @Test("of long inputs, which are summed in stripes, is that of one byte after the other")
    func stripes() {
        var random = SplitMix64(seed: 2)
        let bytes = (0..<(400 << 10)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        bytes.withUnsafeBytes { bytes in
            for end in stride(from: 4096, to: bytes.count, by: 4096) {
                for start in 0..<3 {
                    let part = UnsafeRawBufferPointer(rebasing: bytes[start...end])
                    let seed = UInt32(truncatingIfNeeded: random.next())
                    let expected = marble_crc32c_portable(seed, part.baseAddress, part.count)
                    #expect(CRC32C.checksum(part, continuing: seed) == expected)
                }
            }
        }
    }

    @Test("of chosen blocks notices a flipped bit in exactly those", arguments: 0...7)
    func blocks(count: Int) {
        var random = SplitMix64(seed: 3)
        var bytes = (0..<9 * 128).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        let sums = (0...9).map { block in
            bytes[..<(block * 128)].withUnsafeBytes { CRC32C.checksum($0) }
        }
        let blocks = Array((0..<UInt32(9)).shuffled(using: &random).prefix(count))
        for position in bytes.indices {
            bytes[position] ^= 4
            let isMatch = bytes.withUnsafeBytes {
                CRC32C.blocksMatch(blocks, of: $0, blockByteCount: 128, sums: sums)
            }
            #expect(isMatch == !blocks.contains(UInt32(position / 128)))
            bytes[position] ^= 4
        }
    }

    @Test("is the same with and without the processor's instructions, at every length and split")
    func portable() {
        var random = SplitMix64(seed: 1)
        let bytes = (0..<300).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        bytes.withUnsafeBytes { bytes in
            for count in 0...300 {
                let part = UnsafeRawBufferPointer(rebasing: bytes[..<count])
                let whole = CRC32C.checksum(part)
                #expect(marble_crc32c_portable(0, part.baseAddress, count) == whole)
                let split = count / 3
                let start = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: part[..<split]))
                let rest = UnsafeRawBufferPointer(rebasing: part[split...])
                #expect(CRC32C.checksum(rest, continuing: start) == whole)
            }
        }
    }
}
