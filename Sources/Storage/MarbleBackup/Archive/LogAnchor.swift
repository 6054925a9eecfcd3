import MarbleDB
import MarbleRaft
import NIOCore

/// A log entry that a backup location already contains. A log with another entry at this index has diverged, as after a rollback.
struct LogAnchor: Sendable {
    let index: RaftIndex
    private let term: RaftTerm
    /// `nil` for the entry of a backup, which is only known to be a pin.
    private let payload: ByteBuffer?

    init(_ entry: ArchivedEntry) {
        (index, term, payload) = (entry.index, entry.term, entry.payload)
    }

    init(_ manifest: BackupManifest) {
        (index, term, payload) = (manifest.index, manifest.term, nil)
    }

    /// Whether `entry` has this index but other content.
    func conflicts(with entry: ArchivedEntry) -> Bool {
        guard entry.index == index else { return false }
        let isSame = payload.map { $0 == entry.payload } ?? LogReplay.isPin(entry.payload)
        return entry.term != term || !isSame
    }
}
