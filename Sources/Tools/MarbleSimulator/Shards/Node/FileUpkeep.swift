internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// The timers of a server that look after its files: maintenance, the check of the identity, and the repair of table files.
struct FileUpkeep: Sendable {
    let process: ShardProcess

    private var machine: ShardMachine { process.machine }

    func start() {
        every(.seconds(1)) { try await process.onLoop { maintain() } }
        guard let database = process.tables?.database else { return }
        let port = SimulatedRepair(
            machine: machine, world: process.world, executor: process.executor)
        every(.milliseconds(500)) {
            for name in database.damagedFiles.sorted() {
                let peers: [String] = port.peers(among: process.root.driver.members)
                if try await port.stateFiles.repair(
                    RaftStateFile(name: name, byteCount: 0), of: database, peers: peers)
                {
                    return restartToRepair(after: RaftError(.storage, "no peer has \(name)"))
                }
            }
        }
    }

    /// Ends the process if a fault has left its tables in an unknown state. Returns whether it does.
    func endIfFailed() -> Bool {
        guard let database = process.tables?.database, let failure = database.failure else {
            return false
        }
        if database.hasFailedOfDamage, machine.damage != nil {
            restartToRepair(after: failure)
        } else if machine.diskState == .full {
            // A server's apply thread waits for space, which an event can't.
            process.world.after(0, in: process) { machine.crash() }
        } else {
            return false
        }
        return true
    }

    private func every(
        _ interval: VirtualNanoseconds, _ body: @escaping @Sendable () async throws -> Void
    ) {
        process.executor.spawn {
            while (try? await process.executor.sleep(for: interval)) != nil { try? await body() }
        }
    }

    private func maintain() {
        guard machine.diskState != .hung else { return }
        process.links?.update { records in
            records.retrySaving()
            if machine.damage?.hasLostIdentity(on: machine.disk) == true { records.fileWasLost() }
        }
        guard let database = process.tables?.database else { return }
        database.runFileJobs()
        let wantsSnapshot: Bool = database.maintain()
        if !endIfFailed(), wantsSnapshot, process.isAlive {
            process.root.input { $0.requestSnapshot(now: $1) }
        }
    }

    private func restartToRepair(after error: any Error) {
        try? machine.disk.open(StateFileRepair.markPath(in: ShardProcess.directory), .create)
            .close()
        process.restart(after: error)
    }
}
