import MarbleCluster
import MarbleEnvironment
import MarbleStore
import Testing

@testable import MarbleDB

@Suite struct ReservedFileTests {
    @Test(arguments: [false, true])
    func `a reservation keeps only undamaged files, and only while a needed file is damaged`(
        isOtherDamaged: Bool
    ) throws {
        let disk = VirtualFileSystem()
        try disk.createDirectory("tables")
        for name in ["intact", "needed", "unused"] {
            try disk.open("tables/\(name)", .create).close()
        }
        let files = DatabaseFiles(
            fileSystem: disk, path: "tables", memoryByteCountMax: 1 << 20, hasThreads: false)
        files.name([], unopened: [RaftStateFile(name: "needed", byteCount: 0)], snapshot: 1)
        files.reserve(["intact", "needed", "unused"].map { RaftStateFile(name: $0, byteCount: 0) })
        files.directory.markDamaged("unused")
        if isOtherDamaged { files.directory.markDamaged("needed") }
        // The first call removes the mark, and the second one can then release the reservation.
        for _ in 0..<2 { files.removeUnused() }
        #expect(files.directory.damagedFileCount == (isOtherDamaged ? 1 : 0))
        let kept = try ["intact", "needed", "unused"].filter { try disk.exists("tables/\($0)") }
        #expect(kept == (isOtherDamaged ? ["intact", "needed"] : ["needed"]))
    }
}
