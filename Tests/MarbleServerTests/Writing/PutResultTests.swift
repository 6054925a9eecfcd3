import MarbleDB
import NIOCore
import Testing

@testable import MarbleServer

@Suite struct PutResultTests {
    @Test(arguments: [0, 1, 9, 10, 99, 100, 12_345, UInt64.max])
    func `decimal digits are the number's`(number: UInt64) {
        var buffer = ByteBuffer()
        WriteReceipt(index: number, term: number, rowCount: Int(clamping: number))
            .writePutResult(into: &buffer)
        #expect(
            String(buffer: buffer)
                == #"{"index":\#(number),"term":\#(number),"rows":\#(Int(clamping: number))}"#)
    }
}
