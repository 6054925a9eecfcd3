import NIOCore
import Testing

@testable import MarbleDB

/// The reasons of refusals, in the bytes that sessions and snapshots store.
@Suite struct AppliedOutcomeTests {
    private func bytes(of error: DatabaseError) -> ByteBuffer {
        var bytes = ByteBuffer()
        AppliedOutcome(index: 7, term: 2, error: error).write(to: &bytes)
        return bytes
    }

    private func error(in bytes: ByteBuffer) throws -> DatabaseError? {
        guard case .failed(let error) = try WriteOutcome(decoding: bytes) else { return nil }
        return error
    }

    @Test func `a reason is stored where a refusal has no row count`() throws {
        let stored = bytes(of: DatabaseError(.alreadyExists, "no", reason: .duplicateKey))
        #expect(Array(stored.readableBytesView.prefix(8)) == [1, 6, 2, 0, 6, 0, 0, 0])
        #expect(stored.readableBytes == AppliedOutcome.fixedByteCount + 2)
        #expect(try error(in: stored)?.reason == .duplicateKey)
    }

    @Test func `a conflict that was stored without a reason is still a conflict`() throws {
        let message = "not written, because table \"t\" has changed since index 3"
        let stored = bytes(of: DatabaseError(.failedPrecondition, message))
        #expect(stored.getInteger(at: 4, as: UInt32.self) == 0)
        #expect(try error(in: stored)?.reason == .conflict)
    }

    @Test func `a reason of a later release leaves that of the status`() throws {
        var stored = bytes(of: DatabaseError(.notFound, "no"))
        stored.setInteger(UInt32.max, at: 4)
        #expect(try error(in: stored)?.reason.rawValue == "not_found")
    }
}
