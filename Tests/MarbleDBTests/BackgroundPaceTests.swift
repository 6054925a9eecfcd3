import Testing

@testable import MarbleDB

@Suite struct BackgroundPaceTests {
    /// The cores that jobs get if each of them computes for 20 ms at the full quota, and then waits as told.
    private func usedCores(jobs: Int, quota: Double, backlog: Double, isUrgent: Bool = false)
        -> Double
    {
        var pace = BackgroundPace()
        pace.isUrgent = isUrgent
        let start = ContinuousClock.now
        var ready = Array(repeating: start, count: jobs)
        let step = Duration.milliseconds(20)
        for number in 0..<1000 {
            let now = ready[number % jobs] + step / min(quota, 1)
            ready[number % jobs] = max(
                now, pace.nextStep(afterUsing: step, quota: quota, backlog: backlog, now: now))
        }
        return step * 1000 / (ready.max()! - start)
    }

    @Test(arguments: [1, 2], [0.1, 0.5, 2])
    func `jobs share a quarter of the quota`(jobs: Int, quota: Double) {
        #expect(abs(usedCores(jobs: jobs, quota: quota, backlog: 0) / quota - 0.25) < 0.01)
    }

    @Test func `files that a move waits for get half of the quota`() {
        #expect(abs(usedCores(jobs: 1, quota: 1, backlog: 0, isUrgent: true) - 0.5) < 0.01)
    }

    @Test func `a backlog raises the share to the whole quota`() {
        #expect(abs(usedCores(jobs: 1, quota: 0.5, backlog: 1) - 0.5) < 0.01)
    }

    @Test func `jobs take the idle part of the quota, and return it to the writes`() {
        var pace = BackgroundPace()
        var (now, processTime) = (ContinuousClock.now, Duration.zero)
        let step = Duration.milliseconds(20)
        func share(whileWritesWant demand: Double) -> Double {
            var elapsed = step
            for _ in 0..<400 {
                let end = pace.nextStep(afterUsing: step, quota: 1, backlog: 0, now: now) + step
                pace.observe(processTime: processTime, now: now)
                (elapsed, now) = (end - now, end)
                processTime += step + min(elapsed * demand, elapsed - step)
            }
            return step / elapsed
        }
        #expect(abs(share(whileWritesWant: 0.2) - 0.7) < 0.01)
        #expect(abs(share(whileWritesWant: 1) - 0.25) < 0.01)
    }

    @Test func `the lowest quota of the process's groups counts`() {
        func cores(_ files: [String: String]) -> Double? { CPUQuota.cores { files[$0] } }
        #expect(
            cores([
                "/proc/self/cgroup": "0::/pod/node\n",
                "/sys/fs/cgroup/cpu.max": "max 100000\n",
                "/sys/fs/cgroup/pod/cpu.max": "50000 100000\n",
                "/sys/fs/cgroup/pod/node/cpu.max": "200000 100000\n",
            ]) == 0.5)
        var version1 = [
            "/proc/self/cgroup": "3:cpuset:/other\n2:cpu,cpuacct:/node\n",
            "/sys/fs/cgroup/cpu/node/cpu.cfs_quota_us": "150000\n",
            "/sys/fs/cgroup/cpu/node/cpu.cfs_period_us": "100000\n",
        ]
        #expect(cores(version1) == 1.5)
        version1["/sys/fs/cgroup/cpu/node/cpu.cfs_quota_us"] = "-1\n"
        #expect(cores(version1) == nil)
        #expect(cores([:]) == nil)
    }
}
