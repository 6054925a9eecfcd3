import MarbleEnvironment
import MarbleLog
import MarbleRaft
import NIOConcurrencyHelpers
import Testing

@testable import MarbleReplication

@Suite struct DiskReserveTests {
    @Test func `it holds the space of a snapshot, and is short when the disk has none left`() throws
    {
        let disk = VirtualFileSystem()
        try disk.createDirectory("data")
        disk.setCapacity(byteCount: 40 << 20)
        func size() throws -> UInt64 { try disk.open("data/reserve", .readOnly).byteCount() >> 20 }
        var reserve = DiskReserve(fileSystem: disk, dataDirectory: "data", segmentByteCount: 0) {
            10 << 20
        }
        reserve.update(afterAppending: 0)
        #expect(try size() == 32 && !reserve.isShort)
        reserve.update(afterAppending: 20 << 20)
        #expect(try size() == 32 && reserve.isShort)

        reserve.setReleased(true)
        reserve.update(afterAppending: 0)
        #expect(try size() == 0 && reserve.isShort)
        reserve.setReleased(false)
        reserve.update(afterAppending: 0)
        #expect(try size() == 32 && !reserve.isShort)
    }

    @Test(arguments: [false, true])
    func `it grows in the background on a roomy disk`(fillsMeanwhile: Bool) throws {
        let disk = VirtualFileSystem()
        try disk.createDirectory("data")
        disk.setCapacity(byteCount: 2 << 30)
        func size() throws -> UInt64 { try disk.open("data/reserve", .readOnly).byteCount() >> 20 }
        var reserve = DiskReserve(fileSystem: disk, dataDirectory: "data") { 0 }
        let started = NIOLockedValueBox<[Preallocation]>([])
        reserve.startAllocation = { allocation in started.withLockedValue { $0.append(allocation) }
        }
        for byteCount in [0, 5 << 20, 0] { reserve.update(afterAppending: byteCount) }
        #expect(try size() == 16 && !reserve.isShort)

        if fillsMeanwhile { disk.fill(leaving: 0) }
        #expect(started.withLockedValue { $0.map { $0.finish() } } == [!fillsMeanwhile])
        reserve.update(afterAppending: 0)
        #expect(try size() == (fillsMeanwhile ? 16 : 32) && reserve.isShort == fillsMeanwhile)
    }

    @Test func `it is released only for a command that frees space, until a snapshot covers that`()
    {
        var recovery = SpaceRecovery()
        func step(isLow: Bool = true, isWriting: Bool = false, snapshot: UInt64 = 0)
            -> SpaceRecovery.Step?
        {
            recovery.step(
                isSpaceLow: isLow, isWritingFiles: isWriting, lastIndex: 5, appliedIndex: 5,
                snapshotIndex: snapshot)
        }
        #expect(step() == nil)
        recovery.noteFreeing(at: 5)
        #expect(step(isLow: false) == nil)
        #expect(step() == .releaseReserve)
        #expect(step() == nil)
        #expect(step(isWriting: true) == nil)
        #expect(step(snapshot: 4) == .makeSnapshot)
        #expect(step(snapshot: 5) == .restoreReserve)
        #expect(step(snapshot: 5) == nil)
    }
}
