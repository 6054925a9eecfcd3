internal import MarbleEnvironment

/// Whose a data directory is, as it says itself.
package struct RaftDirectory: Sendable {
    package var clusterID: String
    /// Where the node was reached at its last start.
    package var endpoint: String
    /// Where the cluster's members were reached when that was last written; empty texts where it isn't known.
    package var members: [String]

    /// Reads what a directory says; nil for one that no node has used. Blocking.
    ///
    /// - Throws: `RaftError` with code `.storage` if it can't be read.
    package static func read(_ path: String) throws(RaftError) -> RaftDirectory? {
        guard let identity = try NodeIdentity.read(fileSystem: PosixFileSystem(), directory: path)
        else { return nil }
        return RaftDirectory(
            clusterID: identity.clusterID, endpoint: identity.endpoint,
            members: identity.lastMembers.members.map(\.endpoint))
    }
}
