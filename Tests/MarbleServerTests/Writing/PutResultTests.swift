import MarbleDB
import NIOCore
import Testing

@testable import MarbleServer

@Suite struct PutResultTests {
    @Test(arguments: [0, 1, 9, 10, 99, 100, 12_345, UInt64.max])
    func `decimal digits are the number's`(number: UInt64) {
        var buffer = ByteBuffer()
        let receipt = WriteReceipt(index: number, term: number, rowCount: Int(clamping: number))
        receipt.writePutResult(into: &buffer)
        #expect(WriteReceipt(putResult: buffer) == receipt)
        #expect(
            String(buffer: buffer)
                == #"{"index":\#(number),"term":\#(number),"rows":\#(Int(clamping: number))}"#)
    }

    @Test(arguments: ["", "12", #"{"index":99999999999999999999999,"term":2}"#])
    func `an incomplete result is no receipt`(text: String) {
        #expect(WriteReceipt(putResult: ByteBuffer(string: text)) == nil)
    }
}
