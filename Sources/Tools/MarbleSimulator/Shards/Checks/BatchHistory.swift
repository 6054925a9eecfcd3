/// Records the clients' writes and reads of registers, for the linearizability check.
struct BatchHistory {
    private(set) var registers = RegisterHistory(operations: [])
    private var clock: UInt64 = 0

    /// A time that is later than all before.
    mutating func tick() -> UInt64 {
        clock += 1
        return clock
    }

    /// Returns the operation's number. Its outcome is unknown until `endWrite`.
    mutating func beginWrite(_ value: Int64, to register: Int) -> Int {
        let start = tick()
        registers.operations.append(
            .init(kind: .write, register: register, value: UInt64(value), start: start))
        return registers.operations.count - 1
    }

    mutating func endWrite(_ operation: Int) {
        let end = tick()
        registers.operations[operation].end = end
    }

    /// - Parameter values: of all registers.
    mutating func addRead(_ values: [Int64], start: UInt64) {
        let end = tick()
        registers.operations += values.enumerated().map { register, value in
            .init(kind: .read, register: register, value: UInt64(value), start: start, end: end)
        }
    }
}
