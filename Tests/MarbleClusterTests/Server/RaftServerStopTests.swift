import Foundation
import MarbleCluster
import MarbleRaft
import NIOConcurrencyHelpers
import NIOCore
import Testing

@Suite("Stopping a RaftServer")
struct RaftServerStopTests {
    /// Takes long to apply a command, which prolongs a shutdown.
    private final class SlowMachine: RaftStateMachine {
        let tally = Tally()
        let progress = NIOLockedValueBox((hasBegun: false, hasFinished: false))
        var lastApplied: RaftIndex { tally.lastApplied }

        func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
            // A new leader's first entry is no command.
            guard !entries.isEmpty else { return [] }
            progress.withLockedValue { $0.hasBegun = true }
            Thread.sleep(forTimeInterval: 0.5)
            defer { progress.withLockedValue { $0.hasFinished = true } }
            return tally.apply(entries)
        }

        func snapshot() throws -> any RaftSnapshotCapture { try tally.snapshot() }

        func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
            try tally.restore(from: snapshot, index: index)
        }
    }

    enum Caller: CaseIterable {
        case cancelledStop, secondStop, lateWaiter
    }

    @Test(arguments: Caller.allCases)
    func `a caller returns only when the data directory is free`(_ caller: Caller) async throws {
        let cluster = try TestCluster(count: 1)
        let machine = SlowMachine()
        cluster.stateMachine = { _, _ in machine }
        try await cluster.startAll()
        let server = try await cluster.leader()
        async let _ = try? server.propose(ByteBuffer(string: "slow"))
        _ = try await eventually("the command is being applied") {
            machine.progress.withLockedValue { $0.hasBegun } ? true : nil
        }

        let stop = Task {
            if caller == .cancelledStop { withUnsafeCurrentTask { $0?.cancel() } }
            await server.stop()
        }
        _ = try await eventually("the shutdown has begun") { server.nodeID == nil ? true : nil }
        switch caller {
        case .cancelledStop: await stop.value
        case .secondStop: await server.stop()
        case .lateWaiter: #expect(await server.waitForEnd() == nil)
        }

        #expect(machine.progress.withLockedValue { $0.hasFinished })
        cluster.stateMachine = { $1 }
        try await cluster.startAll()
        await stop.value
        await cluster.stopAll()
    }
}
