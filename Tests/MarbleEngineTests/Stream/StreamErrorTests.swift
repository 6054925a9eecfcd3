import MarbleDB
import Testing

@testable import MarbleEngine

@Suite struct StreamErrorTests {
    private let staging: String = StagingTable.name(node: 1, run: 2, number: 3)
    private let cause: EngineError = EngineError(.unavailable, "why")

    private func broken(_ table: String) -> EngineError {
        .brokenConnection(to: "leader:1", cause: cause, inBatch: 3, of: table)
    }

    @Test func `a failed batch reports committed batches unless its table is a staging table`() {
        let message: String = cause.inBatch(3, of: "rows").message
        #expect(
            message.hasPrefix("batch 3 (counted from 0): why. The batches before it are committed"))
        #expect(cause.inBatch(3, of: staging).message == "why")
    }

    @Test func `a broken connection reports committed batches unless its table is a staging table`()
    {
        #expect(broken("rows").message.contains("before batch 3 (counted from 0) are committed"))
        #expect(broken(staging).message == "the connection to the leader leader:1 broke (why)")
        #expect(broken(staging).code == .unavailable)
        #expect(broken(staging).reason == broken("rows").reason)
    }
}
