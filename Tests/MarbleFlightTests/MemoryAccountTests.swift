import MarbleEnvironment
import Testing

@testable import MarbleFlight

@Suite struct MemoryAccountTests {
    private static let limit = 320 << 20

    private static func memory(_ name: String, _ account: MemoryAccount) -> CallerMemory {
        CallerMemory(account, owner: MemoryOwner(key: .user(name)))
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func randomRequestsStayWithinTheLimitsAndAllWaitersAreServed(seed: UInt64) {
        var state = seed
        func draw(_ count: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % count
        }
        var ledger = MemoryLedger(limit: Self.limit)
        var held = [Int](repeating: 0, count: 60)
        var waiting: [Int: (slot: Int, wanted: Int)] = [:]
        func request(_ slot: Int, _ wanted: Int) -> MemoryLedger.Request {
            MemoryLedger.Request(
                owner: MemoryOwner(key: .user("\(slot % 3)")),
                purpose: MemoryPurpose.allCases[slot % 8], held: held[slot], wanted: wanted)
        }
        func admit() {
            for ticket in ledger.admit() {
                let waiter = waiting.removeValue(forKey: ticket)!
                held[waiter.slot] = waiter.wanted
            }
        }
        for _ in 0..<1000 {
            let slot = draw(held.count)
            if let ticket = waiting.first(where: { $0.value.slot == slot })?.key {
                ledger.cancel(ticket)
                waiting[ticket] = nil
            }
            let wanted = draw([1, 64 << 10, 1 << 20, 40 << 20, 250 << 20][draw(5)])
            let change = request(slot, wanted)
            let verdict = draw(2) == 0 ? ledger.attempt(change) : ledger.enqueue(change)
            #expect((verdict == .tooLarge) == (wanted > 192 << 20))
            #expect(verdict == .granted || wanted > held[slot])
            if verdict == .granted { held[slot] = wanted }
            if case .queued(let ticket) = verdict { waiting[ticket] = (slot, wanted) }
            admit()
            #expect(ledger.used.byteCount == held.reduce(0, +))
            #expect(ledger.used.byteCount <= 296 << 20)
            #expect(ledger.usedByOwner.values.allSatisfy { $0.byteCount <= 232 << 20 })
        }
        // Each round ends the requests that don't wait, which must let at least one waiter continue.
        for _ in 0...waiting.count {
            for slot in held.indices where !waiting.values.contains(where: { $0.slot == slot }) {
                ledger.record(request(slot, 0))
                held[slot] = 0
            }
            admit()
        }
        #expect(waiting.isEmpty && ledger.usedByOwner.isEmpty)
    }

    @Test func aGreedyCallerLeavesRoomForSmallRequestsOtherCallersAndOperators() throws {
        let account = MemoryAccount(limitByteCount: Self.limit)
        let greedy = Self.memory("greedy", account)
        var kept: [MemoryReservation] = []
        for size in [8 << 20, 1 << 20, 64 << 10] {
            while let next = try? greedy.reserve(size, for: .cursor) { kept.append(next) }
        }
        kept.append(try greedy.reserve(64 << 10, for: .statement))
        kept.append(try greedy.asOperator.reserve(1 << 20, for: .statement))
        kept.append(try Self.memory("other", account).reserve(32 << 20, for: .upload))
        kept.removeAll()
        #expect(account.usage.allSatisfy { $0.byteCount == 0 })
    }

    @Test func aWaitEndsWithItsPatienceItsCancellationOrFreeMemory() async throws {
        let account = MemoryAccount(limitByteCount: Self.limit)
        let memory = Self.memory("caller", account)
        let first = try memory.reserve(150 << 20, for: .upload)
        func wait(_ patience: Duration) -> Task<ErrorReason?, Never> {
            Task {
                do throws(FlightError) {
                    _ = try await memory.wait(
                        toReserve: 150 << 20, for: .upload, patience: patience)
                    return nil
                } catch { return error.reason }
            }
        }
        #expect(await wait(.milliseconds(1)).value == .overloaded)
        let cancelled = wait(.seconds(600))
        let served = wait(.seconds(600))
        while account.waiterCount < 2 { await Task.yield() }
        cancelled.cancel()
        #expect(await cancelled.value?.rawValue == "cancelled")
        first.release()
        #expect(await served.value == nil)
    }
}
