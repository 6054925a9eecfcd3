internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A state that tells any two histories apart: a hash chained over all commands with their
/// indices. The outcome of a command is the state's hash after it. Beside it there are registers, into which
/// commands write their tokens.
final class ChainStateMachine: RaftStateMachine {
    struct State: Sendable, Equatable {
        var lastApplied: RaftIndex = 0
        var hash: UInt64 = 0
        var commandCount: UInt64 = 0
        var registers = Registers()
    }

    typealias Registers = SIMD4<UInt64>

    /// The register that a command writes into.
    static func register(of token: UInt64) -> Int { Int(token % UInt64(Registers.scalarCount)) }

    /// How many chunks a snapshot begins with that are this state machine's.
    static let chunkCount = 2

    private let state = NIOLockedValueBox(State())

    var current: State { state.withLockedValue { $0 } }
    var lastApplied: RaftIndex { current.lastApplied }

    func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        state.withLockedValue { state in
            entries.map { entry in
                var hash = Fingerprint()
                hash.add(state.hash, entry.index)
                hash.add(entry.payload)
                state.lastApplied = entry.index
                state.hash = hash.value
                state.commandCount += 1
                let token = CommandPayload.token(of: entry.payload)
                state.registers[Self.register(of: token)] = token
                return ByteBuffer(integer: hash.value)
            }
        }
    }

    func snapshot() throws -> any RaftSnapshotCapture { Capture(state: current) }

    func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        guard var first = try snapshot.next(), let hash: UInt64 = first.readInteger(),
            var second = try snapshot.next(), let commandCount: UInt64 = second.readInteger()
        else { throw RaftError(.malformed, "a snapshot without its two chunks") }
        var registers = Registers()
        for place in registers.indices {
            guard let value: UInt64 = second.readInteger() else {
                throw RaftError(.malformed, "a snapshot without its registers")
            }
            registers[place] = value
        }
        state.withLockedValue {
            $0 = State(
                lastApplied: index, hash: hash, commandCount: commandCount, registers: registers)
        }
    }

    /// Two chunks, the second one long enough that shipping it takes several messages.
    private struct Capture: RaftSnapshotCapture {
        var state: State

        func write(to sink: (ByteBuffer) throws -> Void) throws {
            try sink(ByteBuffer(integer: state.hash))
            var chunk = ByteBuffer(integer: state.commandCount)
            for place in state.registers.indices { chunk.writeInteger(state.registers[place]) }
            chunk.writeRepeatingByte(UInt8(truncatingIfNeeded: state.hash), count: 600)
            try sink(chunk)
        }
    }
}
