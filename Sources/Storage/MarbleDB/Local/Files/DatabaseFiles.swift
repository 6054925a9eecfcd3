import Foundation
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Synchronization

/// The tables' files: what writes them, and which of them are needed.
final class DatabaseFiles: Sendable {
    let directory: TableDirectory
    private struct NamedFiles {
        /// The last command in the snapshot.
        var appliedIndex: RaftIndex
        var files: [TableFile]
        /// The lost files that couldn't be opened.
        var unopened: [RaftStateFile]
        /// The snapshot's own index, once it is on the disk.
        var index: RaftIndex?
    }

    /// What each snapshot names, in the order in which they were made.
    private let snapshots = Mutex<[NamedFiles]>([])
    private let namings = Atomic<Int>(0)
    /// Those that are being fetched from a peer.
    private let received = Mutex<Set<String>>([])
    /// Those of a snapshot that isn't restored yet.
    private let expected = Mutex<Set<String>>([])
    /// Those that are to take the place of damaged ones.
    private let reserved = Mutex<Set<String>>([])
    /// The shards that this node is about to fetch, with the files that it has last been told they have.
    private let incoming = Mutex<[Int: Set<String>]>([:])

    let hasThreads: Bool
    let jobs: FileJobs
    let throttle = JobThrottle()
    private let sleep: @Sendable (Duration) -> Void
    /// For checks that take too long for the thread that applies; nil without threads.
    private let checks: DispatchQueue?

    /// - Parameters:
    ///   - memoryByteCountMax: see `MemoryBudget.unflushedByteCountMax`.
    ///   - hasThreads: false for a simulation, which runs jobs itself and has a time of its own.
    init(fileSystem: any FileSystem, path: String, memoryByteCountMax: Int, hasThreads: Bool) {
        let jobs = FileJobs(memoryByteCountMax: memoryByteCountMax, hasThreads: hasThreads)
        let sleep: @Sendable (Duration) -> Void = {
            if hasThreads { Thread.sleep(forTimeInterval: min($0 / .seconds(1), 1)) }
        }
        self.jobs = jobs
        self.hasThreads = hasThreads
        self.sleep = sleep
        checks = hasThreads ? DispatchQueue(label: "marble-check") : nil
        directory = TableDirectory(fileSystem: fileSystem, path: path) {
            [weak jobs, throttle] step in
            // The log has the disk for half of the time, unless writers would have to wait for the files.
            guard hasThreads, let backlog = jobs?.backlog else { return }
            if backlog <= 1 { sleep(step) }
            throttle.pause(backlog: backlog)
        }
    }

    /// Runs work whose only effect is to fill a cache. A simulation skips it.
    func prefetch(_ work: @escaping @Sendable () -> Void) {
        if hasThreads { DispatchQueue(label: "marble-prepare").async(execute: work) }
    }

    /// Slows down whoever writes faster than files are written.
    func slowDown(beforeApplying byteCount: Int) {
        if byteCount > 0 { throttle.noteWrite() }
        let pause: Duration = jobs.pause(beforeApplying: byteCount)
        if pause > .zero { sleep(pause) }
    }

    /// Begins to check what writes have looked their keys up in. What it finds becomes the database's failure.
    func confirmLookups() {
        let lookups = directory.lookups
        if lookups.isEmpty { return }
        if let checks { checks.async { try? lookups.confirm() } } else { try? lookups.confirm() }
    }

    /// Notes which files a snapshot names, before that is on the disk.
    ///
    /// - Parameter index: the last command in it.
    func name(_ files: [TableFile], unopened: [RaftStateFile] = [], snapshot index: RaftIndex) {
        let named = NamedFiles(appliedIndex: index, files: files, unopened: unopened)
        snapshots.withLock { $0.append(named) }
        namings.add(1, ordering: .releasing)
    }

    /// How many snapshots have named their files.
    var namingCount: Int { namings.load(ordering: .acquiring) }

    func keep(_ indices: [RaftIndex]) {
        snapshots.withLock { snapshots in
            // A snapshot stands for a later index than its last command's where entries without one follow.
            for index in indices.sorted() where !snapshots.contains(where: { $0.index == index }) {
                let newest = snapshots.lastIndex { $0.index == nil && $0.appliedIndex <= index }
                if let newest { snapshots[newest].index = index }
            }
            // What is behind the newest one is still being written.
            let newest = snapshots.lastIndex { $0.index != nil } ?? -1
            snapshots = snapshots.enumerated().filter { position, snapshot in
                snapshot.index.map { indices.contains($0) } ?? (position > newest)
            }.map(\.element)
        }
        removeUnused()
    }

    /// The names of all files that snapshots on the disk name.
    var namedFiles: Set<String> {
        let all: [NamedFiles] = snapshots.withLock { $0 }
        return Set(all.flatMap(\.files).map(\.name)).union(all.flatMap(\.unopened).map(\.name))
    }

    /// Whether a file is damaged, and neither a peer nor a replay of the log can provide it.
    func isLost(_ name: String) -> Bool {
        directory.damaged.lost.contains(name) && namedFiles.contains(name)
    }

    /// The last command in the newest snapshot.
    var namedIndex: RaftIndex? { snapshots.withLock { $0.last?.appliedIndex } }

    /// The size of the files that only snapshots need.
    func obsoleteByteCount(current: Set<String>) -> Int {
        let all: [NamedFiles] = snapshots.withLock { $0 }
        let unopened: Int = all.flatMap(\.unopened).reduce(0) { $0 + Int(clamping: $1.byteCount) }
        return all.flatMap(\.files).filter { !current.contains($0.name) }
            .reduce(unopened) { $0 + $1.byteCount }
    }

    func removeUnused() {
        if directory.damagedFileCount == 0 { reserve([]) }
        // What stays though nobody needs it is removed the next time.
        try? directory.removeUnused {
            // An interrupted repair must not retain a file that nothing else needs.
            let downloads: Set<String> = received.withLock { $0 }.union(reserved.withLock { $0 })
            return namedFiles.union(downloads.subtracting(directory.damaged.names))
                .union(expected.withLock { $0 }).union(incomingFiles)
        }
    }

    /// After a restart it isn't known yet which files an incoming shard has, so all with its number are kept.
    private var incomingFiles: Set<String> {
        let incoming = incoming.withLock { $0 }
        let unknown = incoming.filter(\.value.isEmpty).keys.map { Substring("s\($0)") }
        let present = unknown.isEmpty ? [] : (try? directory.fileSystem.list(directory.path)) ?? []
        let spared = present.filter { name in
            name.split(separator: "-").dropFirst().first.map(unknown.contains) == true
        }.map { $0.hasSuffix(".part") ? String($0.dropLast(5)) : $0 }
        return incoming.values.reduce(Set(spared)) { $0.union($1) }
    }

    /// Keeps what has come of these shards, and of no others.
    func keep(ofShards shards: ShardSet) {
        let abandoned = incoming.withLock { incoming in
            let abandoned = incoming.filter { !shards[$0.key] }.flatMap(\.value)
            incoming = Dictionary(
                uniqueKeysWithValues: shards.shards.map { ($0, incoming[$0] ?? []) })
            return abandoned
        }
        received.withLock { $0.subtract(abandoned) }
    }

    /// Keeps the files of a shard that is being fetched.
    func expect(_ files: [RaftStateFile], ofShard shard: Int) {
        let names = Set(files.map(\.name))
        let earlier = incoming.withLock { $0.updateValue(names, forKey: shard) }
        received.withLock { $0.subtract(earlier?.subtracting(names) ?? []) }
    }

    /// Keeps the files of a snapshot that is being fetched, those that are here already too; nil once it is restored.
    func expect(_ files: [RaftStateFile]?) {
        let names = Set((files ?? []).map(\.name))
        let earlier = expected.withLock { exchange(&$0, with: names) }
        // Nothing will finish the downloads that only the earlier snapshot needed.
        received.withLock { $0.subtract(earlier.subtracting(names)) }
    }

    func reserve(_ files: [RaftStateFile]) {
        let names = Set(files.map(\.name))
        let earlier = reserved.withLock { exchange(&$0, with: names) }
        received.withLock { $0.subtract(earlier.subtracting(names)) }
    }

    func finishReceiving(_ file: RaftStateFile) throws(StoreError) {
        try directory.finishReceiving(file.name, byteCount: file.byteCount)
        // By now a snapshot or a table has it.
        _ = received.withLock { $0.remove(file.name) }
    }

    func receive(_ bytes: ByteBuffer, of file: RaftStateFile, at offset: UInt64) throws(StoreError)
    {
        _ = received.withLock { $0.insert(file.name) }
        try bytes.withUnsafeReadableBytes { (bytes) throws(StoreError) in
            try directory.receive(bytes, of: file.name, at: offset)
        }
    }
}
