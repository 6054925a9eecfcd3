internal import MarbleEnvironment

/// How a machine's disk treats writes and syncs. Reads always work.
enum DiskState: Equatable {
    case healthy, hung, full
    /// Each sync takes this long, and up to a quarter longer.
    case delayed(by: VirtualNanoseconds)

    /// Slower than the `StallDetector` tolerates.
    static let slow: DiskState = .delayed(by: .seconds(1))
    /// So slow that the `StallDetector` considers it hung.
    static let verySlow: DiskState = .delayed(by: .seconds(14))
    static let pollInterval: VirtualNanoseconds = .milliseconds(50)

    var isLate: Bool { self != .healthy && self != .full }
}

extension ShardProcess {
    /// Schedules an action that syncs. `delayMax` is that of a healthy disk.
    func onDisk(within delayMax: VirtualNanoseconds, _ action: @escaping () -> Void) {
        world.within(delayMax, in: self) { self.whenDiskResponds(action) }
    }

    /// Precedes a task's sync. It doesn't suspend on a healthy disk.
    func waitForDisk() async throws {
        guard machine.diskState.isLate else { return }
        let response = Promise<Void>()
        whenDiskResponds { response.succeed(()) }
        try await response.value
    }

    private func whenDiskResponds(_ action: @escaping () -> Void) {
        switch machine.diskState {
        case .healthy: action()
        case .full:
            // Whatever has filled the disk takes the space that the node frees.
            machine.disk.fill(leaving: 0)
            action()
        case .delayed(let time):
            world.after(time + world.random.next(below: time / 4), in: self, action)
        case .hung:
            hungOperationCount += 1
            world.after(DiskState.pollInterval, in: self, isStep: false) { [self] in
                hungOperationCount -= 1
                whenDiskResponds(action)
            }
        }
    }
}
