import MarbleRaft

/// The name of a journal's segment in snapshots, backups and lists of files.
package enum JournalSegmentName {
    private static let prefix: String = "marble.changes."

    static func name(_ begin: RaftIndex) -> String { prefix + String(begin) }

    package static func isName(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8) && UInt64(name.dropFirst(prefix.count)) != nil
    }

    /// Refuses to give a table such a name, because a backup lists tables and segments by name.
    static func checkUnlike(_ name: String) throws(DatabaseError) {
        guard isName(name) else { return }
        throw DatabaseError(
            .invalidArgument,
            "\"\(name)\" can't be a table's name: it is reserved for change journals; choose another one"
        )
    }
}
