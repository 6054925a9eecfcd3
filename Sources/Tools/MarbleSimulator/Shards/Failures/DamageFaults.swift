internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Damages one file at a time, on a node that the others can do without, and most often while shards move or split.
struct DamageFaults {
    unowned let world: ShardWorld

    func run() {
        if let machine = world.damagedMachine {
            if isSplitting, world.situations[.damagedDuringSplit] == nil {
                world.meet(.damagedDuringSplit)
            }
            if let process = machine.process, machine.damage?.isRepaired(in: process) == true {
                machine.damage = nil
                world.meet(.damageRepaired, on: machine.id)
            }
        } else if world.isHealed {
            return
        } else if world.random.chance(1, in: isSplitting ? 1 : isMoving ? 2 : 8) {
            damage(world.random.pick(world.machines))
        }
        world.within(.milliseconds(60)) { run() }
    }

    private var isMoving: Bool {
        world.processes.contains { $0.pool?.placements?.contains { $0.incoming != nil } == true }
    }

    private var isSplitting: Bool {
        world.processes.contains {
            $0.tables?.database.shardLayout?.shardCount ?? .max < $0.pool?.count ?? 0
        }
    }

    private func damage(_ machine: ShardMachine) {
        guard let process = machine.process,
            Redundancy(world: world).tolerates(losing: [machine.id])
        else { return }
        machine.disarm()
        // The files that exist from the start would otherwise get most of the damage.
        let isEarly: Bool = process.root.driver.core.snapshotIndex == 0
        guard !isEarly || isSplitting else { return }
        let kinds: [FileDamage.Kind] = FileDamage.Kind.allCases.filter {
            $0.isOfTables || world.situations[$0.situation] ?? 0 <= world.step / 20_000
        }
        for _ in 0..<4 where machine.damage == nil {
            machine.damage = try? FileDamage(
                to: world.random.pick(kinds + [.journalFile, .indexFile]), of: process)
        }
        guard let damage = machine.damage else { return }
        if isMoving { world.meet(.damagedDuringMove) }
        if isSplitting { world.meet(.damagedDuringSplit) }
        // A start finds and repairs damage in other ways than a running node.
        if damage.kind != .identity, world.random.chance(1, in: 2) { machine.crash() }
    }
}
