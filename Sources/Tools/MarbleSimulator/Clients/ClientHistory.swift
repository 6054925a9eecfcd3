/// The operations of all clients on the state machine's registers.
struct ClientHistory {
    /// In the order of the tokens, from 1.
    private var writes: [RegisterHistory.Operation] = []
    private var reads: [RegisterHistory.Operation] = []
    private var time: UInt64 = 0

    /// The next moment of the history's clock, on which no two things happen at once.
    mutating func passTime() -> UInt64 {
        time += 1
        return time
    }

    /// Clients begin to write.
    mutating func write(_ tokens: Range<UInt64>) {
        for token in tokens {
            writes.append(
                RegisterHistory.Operation(
                    kind: .write, register: ChainStateMachine.register(of: token), value: token,
                    start: passTime()))
        }
    }

    mutating func ended(_ token: UInt64) { change(token) { $0.end = $1 } }

    mutating func refused(_ token: UInt64) {
        change(token) {
            $0.end = $1
            $0.isRefused = true
        }
    }

    private mutating func change(
        _ token: UInt64, _ change: (inout RegisterHistory.Operation, UInt64) -> Void
    ) {
        guard token > 0, token <= UInt64(writes.count) else { return }
        change(&writes[Int(token - 1)], passTime())
    }

    /// A client is told what is in all registers, and asked at `start`.
    mutating func read(_ registers: ChainStateMachine.Registers, since start: UInt64) {
        let end = passTime()
        for register in registers.indices {
            reads.append(
                RegisterHistory.Operation(
                    kind: .read, register: register, value: registers[register], start: start,
                    end: end))
        }
    }

    var registers: RegisterHistory { RegisterHistory(operations: writes + reads) }
}
