import MarbleCluster
import Synchronization
import Testing

@Suite struct ParallelFilesTests {
    private func files(_ count: Int, byteCount: UInt64) -> [RaftStateFile] {
        (0..<count).map { RaftStateFile(name: "\($0)", byteCount: byteCount) }
    }

    @Test func `a window admits many small files, or a few large ones`() {
        for (byteCount, expected) in [(UInt64(1000), 32), (512 << 10, 8), (.max, 4)] {
            var window = ParallelFiles.Window()
            let files = files(100, byteCount: byteCount)
            let admitted = files.count { window.admit($0) }
            #expect(admitted == expected)
            window.release(files[0])
            let added = files.count { window.admit($0) }
            #expect(added == 1)
        }
    }

    @Test(.timeLimit(.minutes(1)))
    func `a file that waits does not hold up the others, and each is fetched once`() async throws {
        let files = files(100, byteCount: 1000)
        let fetched = Mutex<[String]>([])
        let last = AsyncStream.makeStream(of: Void.self)
        try await ParallelFiles.run(files + files) { file, position in
            if position == 0 { for await _ in last.stream {} }
            fetched.withLock { $0.append(file.name) }
            if position == 99 { last.continuation.finish() }
        }
        #expect(fetched.withLock { $0.sorted() } == files.map(\.name).sorted())
    }

    @Test(.timeLimit(.minutes(1)))
    func `the first error cancels the other files`() async {
        struct Failure: Error {}
        await #expect(throws: Failure.self) {
            try await ParallelFiles.run(files(100, byteCount: 1000)) { _, position in
                if position == 5 { throw Failure() }
                try await Task.sleep(for: .seconds(3600))
            }
        }
    }
}
