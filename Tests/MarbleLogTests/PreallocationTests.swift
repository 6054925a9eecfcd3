import MarbleEnvironment
import Synchronization
import Testing

@testable import MarbleLog

@Suite final class PreallocationTests: Sendable {
    private let disk = VirtualFileSystem()
    private let started = Mutex<[Preallocation]>([])
    private static let segmentByteCount = 16 << 10

    private func open(capacity: Int) throws -> ReplicatedLog {
        disk.setCapacity(byteCount: capacity)
        return try ReplicatedLog.open(
            fileSystem: disk,
            configuration: LogConfiguration(
                directory: "log", segmentByteCount: Self.segmentByteCount),
            startAllocation: { allocation in self.started.withLock { $0.append(allocation) } })
    }

    private func append(to log: ReplicatedLog) throws {
        let index = (log.state(of: 1)?.lastIndex ?? 0) + 1
        try [UInt8](repeating: 1, count: 500).withUnsafeBytes {
            try log.appendEntry(group: 1, index: index, term: 1, kind: 1, payload: $0)
        }
        try log.sync()
    }

    private func openSegment(of log: ReplicatedLog) throws {
        let count = log.segments.count
        while log.segments.count == count { try append(to: log) }
    }

    private func size(_ name: String) throws -> Int {
        Int(try disk.open("log/\(name)", .readOnly).byteCount())
    }

    @Test func `a sync doesn't wait for the spare, but the next segment does`() throws {
        let log = try open(capacity: 2 << 30)
        try openSegment(of: log)
        #expect(try size(LogFormat.spareName) == 0)
        #expect(!log.isSpaceLow && log.isSyncShort)
        try openSegment(of: log)
        #expect(try size(LogFormat.segmentName(log.segments[2].number)) == Self.segmentByteCount)
    }

    @Test func `a nearly full disk gets its spare at once`() throws {
        let log = try open(capacity: 1 << 30)
        try openSegment(of: log)
        #expect(try size(LogFormat.spareName) == Self.segmentByteCount)
    }

    @Test func `the next sync reports a disk that has filled during the allocation`() throws {
        let log = try open(capacity: 2 << 30)
        try openSegment(of: log)
        disk.fill(leaving: 0)
        #expect(started.withLock { $0.map { $0.finish() } } == [false])
        try append(to: log)
        #expect(log.isSpaceLow)
    }
}
