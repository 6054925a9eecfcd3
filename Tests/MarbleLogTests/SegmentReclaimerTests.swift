import Foundation
import MarbleEnvironment
import Testing

@testable import MarbleLog

@Suite("The reclaimer of deleted segments")
struct SegmentReclaimerTests {
    @Test(
        "frees a deleted segment in steps, unless a hard link keeps it", arguments: [false, true])
    func steps(isLinked: Bool) throws {
        try Disk.real.run { fileSystem, directory in
            let reclaimer = SegmentReclaimer {}
            let log = try ReplicatedLog.open(
                fileSystem: fileSystem,
                configuration: LogConfiguration(
                    directory: "\(directory)/log", segmentByteCount: 8 << 20),
                reclaimer: reclaimer)
            let path = "\(directory)/log/\(LogFormat.segmentName(1))"
            let segment = try fileSystem.open(path, .readOnly)
            if isLinked {
                try FileManager.default.linkItem(atPath: path, toPath: "\(directory)/copy")
            }
            var index: UInt64 = 0
            while log.segmentCount < 2 {
                index += 1
                try log.append(1, index, term: 1, [UInt8](repeating: 7, count: 1 << 20))
                try log.sync()
            }
            try log.compactPrefix(group: 1, throughIndex: index, term: 1)
            try log.sync()
            #expect(try !fileSystem.exists(path))
            var sizes = [try segment.byteCount()]
            while reclaimer.reclaimStep() { sizes.append(try segment.byteCount()) }
            let freed = zip(sizes, sizes.dropFirst()).map { $0 - $1 }
            #expect(freed.max() == (isLinked ? 0 : 2 << 20))
            #expect((sizes.last! >= 8 << 20) == isLinked)
            #expect(isLinked || sizes.last! <= 2 << 20)
            try log.close()
        }
    }
}
