import MarbleEnvironment
import Testing

@Suite struct ProcessMemoryTests {
    @Test(arguments: [
        ("0::/system.slice/marble.service\n", "system.slice/marble.service/memory.max"),
        ("0::/system.slice/marble.service\n", "system.slice/memory.high"),
        ("0::/\n", "memory.max"),
        ("5:cpu:/other\n4:memory:/a:b/c\n0::/\n", "memory/a:b/c/memory.limit_in_bytes"),
        ("4:cpu,memory:/a/b\n", "memory/a/memory.limit_in_bytes"),
        ("4:memory:/docker/0123\n", "memory/memory.limit_in_bytes"),
        ("", "memory.max"),
    ])
    func `limits of the own control group count, and of those above it`(
        groups: String, file: String
    ) {
        #expect(ProcessMemory.limitPaths(controlGroups: groups).contains("/sys/fs/cgroup/" + file))
    }
}
