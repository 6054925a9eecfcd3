import MarbleEnvironment
import MarbleRaft
import MarbleStore
import Synchronization

/// Remembers how far a node without peers has applied its log while a table had failed.
///
/// The node has assumed outcomes for those entries, so a new member that replays them could reach another state.
final class AssumedEntries: Sendable {
    private let directory: TableDirectory?
    /// The last such entry since the node's start; 0 if there is none.
    private let notedIndex: Atomic<RaftIndex> = Atomic(0)
    private let savedIndex: Atomic<RaftIndex> = Atomic(0)

    init(beside directory: TableDirectory?) { self.directory = directory }

    /// The last such entry, also from before a restart; 0 if there is none. Blocks.
    var lastIndex: RaftIndex {
        let noted: RaftIndex = notedIndex.load(ordering: .relaxed)
        guard noted == 0, let directory,
            let bytes = try? directory.fileSystem.readAll(Self.path(directory), byteCountMax: 20)
        else { return noted }
        return RaftIndex(String(decoding: bytes, as: UTF8.self)) ?? 0
    }

    func note(through index: RaftIndex) { notedIndex.store(index, ordering: .relaxed) }

    /// Call it before each snapshot, because a restart from that snapshot no longer meets the failure. Blocks.
    func save() throws(FileSystemError) {
        let index: RaftIndex = notedIndex.load(ordering: .relaxed)
        guard let directory, index != savedIndex.load(ordering: .relaxed) else { return }
        try directory.fileSystem.writeFileAtomically(Self.path(directory), Array("\(index)".utf8))
        savedIndex.store(index, ordering: .relaxed)
    }

    private static func path(_ directory: TableDirectory) -> String {
        FilePaths.join(FilePaths.parent(of: directory.path), "assumed-entries")
    }
}
