import MarbleReplication
import NIOCore
import Testing

@testable import MarbleDB

@Suite struct RecordValidationTests {
    @Test func `a record is accepted only if replicas understand its command`() {
        var options = WriteOptions()
        (options.hasPieces, options.streamID) = (true, 7)
        let record: ByteBuffer = CommandEncoder.write(
            operation: .upsert, layout: .allColumns, tableID: 1, options: options, rowCount: 1,
            header: BatchPieces.Summary.placeholder, body: ByteBuffer())
        let trailer = RaftLinks(rootTerm: 1, links: [RaftLink(shard: 0, index: 1, term: 1)])
        #expect(CommandValidator.flaw(ofRecord: trailer.appended(to: record)) == nil)
        for command in [record, ByteBuffer(bytes: Array(record.readableBytesView) + [1, 2, 3])] {
            for offset in 0..<command.readableBytes {
                for value in UInt8.min...UInt8.max {
                    var changed: ByteBuffer = command
                    changed.setInteger(value, at: changed.readerIndex + offset)
                    guard CommandValidator.flaw(ofRecord: trailer.appended(to: changed)) == nil,
                        let flaw = CommandValidator.flaw(of: changed)
                    else { continue }
                    Issue.record("accepted \(value) at byte \(offset), although \(flaw)")
                }
            }
        }
    }
}
