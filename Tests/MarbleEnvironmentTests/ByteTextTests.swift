import MarbleEnvironment
import Testing

@Suite struct ByteTextTests {
    @Test func `sizes have binary units`() {
        #expect(byteText(1023) == "1023 B")
        #expect(byteText(1536) == "1.5 KiB")
        #expect(byteText(1_048_575) == "1.0 MiB")
        #expect(byteText(UInt64.max) == "16777216.0 TiB")
    }
}
