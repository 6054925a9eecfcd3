import Foundation
import MarbleEnvironment
import Testing

@testable import MarbleSQLProcess

/// The decisions about a node's SQL processes and their slots, under random events.
@Suite struct SQLCapacityTests {
    @Test(arguments: 1...20)
    func `a retired process takes no calls, and ends with its last other call`(seed: Int) {
        var random = SplitMix64(seed: UInt64(seed))
        var roster = SQLProcessRoster()
        var roles: [Int: SQLProcessRole] = [:]
        var calls: [(id: Int, process: Int, isAbandoned: Bool)] = []
        var gone: Set<Int> = []
        func retired(_ role: SQLProcessRole?) -> Set<Int> {
            Set(calls.filter { $0.isAbandoned && roles[$0.process] == role }.map(\.process))
        }
        func isBusy(_ process: Int) -> Bool {
            calls.contains { $0.process == process && !$0.isAbandoned }
        }
        for _ in 0..<500 {
            var ended: [Int] = []
            var failed: Int?
            switch (
                Int.random(in: 0..<40, using: &random), calls.indices.randomElement(using: &random)
            ) {
            case (0..<11, let position?): ended = roster.finish(calls.remove(at: position).id)
            case (11..<17, let position?):
                calls[position].isAbandoned = true
                ended = roster.abandon(calls[position].id)
            case (17, let position?):
                failed = calls[position].process
                ended = roster.fail(calls[position].process)
            case (18, _): ended = roster.outdate()
            case (19, let position?): ended = roster.expire(after: calls[position].id)
            default:
                let role = SQLProcessRole.allCases[Int.random(in: 0..<3, using: &random)]
                let (call, process) = roster.begin(role)
                #expect(!gone.contains(process) && !retired(role).contains(process))
                #expect(roles[process, default: role] == role)
                roles[process] = role
                calls.append((call, process, false))
            }
            for process in ended {
                if isBusy(process), process != failed {
                    #expect(retired(roles[process]).count > SQLProcessRoster.retiredCountMax)
                    #expect(retired(roles[process]).min() == process)
                }
                #expect(!gone.contains(process))
                gone.insert(process)
                roles[process] = nil
                calls.removeAll { $0.process == process }
            }
            for role in SQLProcessRole.allCases {
                let idle = retired(role).filter { !isBusy($0) }
                let count = roles.values.count { $0 == role }
                #expect(idle.isEmpty && count <= SQLProcessRoster.retiredCountMax + 1)
            }
        }
    }

    @Test(arguments: 1...20)
    func `one caller never takes all slots, and every step runs in the end`(seed: Int) {
        var random = SplitMix64(seed: UInt64(seed))
        let countMax = seed + 1
        var slots = StatementSlots(countMax: countMax, byteCountMax: 800, limitsCallers: true)
        var running: [Int] = []
        var endedCount = 0
        func endOne() {
            let call = running.remove(at: Int.random(in: running.indices, using: &random))
            running += slots.release(call)
            endedCount += 1
        }
        for call in 1...200 {
            let byteCount = [0, 0, 50, 5000][Int.random(in: 0..<4, using: &random)]
            if slots.submit(.init(call: call, caller: 1, byteCount: byteCount)) {
                running.append(call)
            }
            var probe = slots
            let isServed = probe.submit(.init(call: 0, caller: 2, byteCount: 100))
            #expect(isServed && running.count < countMax)
            for other in 1...40 {
                _ = probe.submit(.init(call: -other, caller: other, lane: .brief))
            }
            let hasReserve = probe.submit(.init(call: 999, caller: 1, lane: .operators))
            #expect(hasReserve)
            if Int.random(in: 0..<3, using: &random) == 0 { endOne() }
        }
        while !running.isEmpty { endOne() }
        #expect(endedCount == 200)
    }

    @Test(arguments: [1, 2])
    func `a large step runs although smaller ones keep arriving`(caller: Int) {
        var slots = StatementSlots(countMax: 64, byteCountMax: 800, limitsCallers: true)
        var running: [Int] = (1...6).filter {
            slots.submit(.init(call: $0, caller: 1, byteCount: 100))
        }
        let isRunning = slots.submit(.init(call: 7, caller: caller, byteCount: 400))
        #expect(running.count == 6 && !isRunning)
        for call in 8...13 where !running.contains(7) {
            running += slots.release(running.removeFirst())
            if slots.submit(.init(call: call, caller: 1, byteCount: 100)) { running.append(call) }
        }
        #expect(running.contains(7))
    }

    @Test func `a withdrawn step frees the room that was kept for it`() {
        var slots = StatementSlots(countMax: 64, byteCountMax: 800, limitsCallers: false)
        let admitted: [Bool] = [300, 200, 400, 300].enumerated().map { call, byteCount in
            slots.submit(.init(call: call, caller: 1, byteCount: byteCount))
        }
        let afterRelease = slots.release(0)
        let isRunning = slots.submit(.init(call: 4, caller: 1, byteCount: 200))
        let afterWithdrawal = slots.withdraw(2)
        #expect(admitted == [true, true, false, true] && afterRelease.isEmpty)
        #expect(!isRunning && afterWithdrawal == [4])
    }

    @Test(arguments: [
        (1000, 8, true, false), (1000, 1024, false, true), (1000, 0, true, true),
        (0, 0, true, false), (50_000, 1, false, true),
    ])
    func `a table fills a scan's buffers unless it is known to be small`(
        rowCount: Int, rowByteCount: Int, hasRemoteRows: Bool, fills: Bool
    ) {
        var table = SQLState.Table(
            name: "t", schema: Data(), rowCount: rowCount, isCountedByScan: false,
            hasRemoteRows: hasRemoteRows)
        table.note(rowByteCount: rowByteCount)
        #expect(table.fillsBuffers == fills)
    }
}
