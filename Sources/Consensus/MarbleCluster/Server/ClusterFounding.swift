internal import MarbleEnvironment

/// Makes a data directory that a backup has filled that of a new cluster. Blocking.
package enum ClusterFounding {
    /// Names the cluster, and makes the directory's node its only member. Others can join it.
    package static func found(
        clusterID: String, dataDirectory: String
    ) throws(RaftError) {
        try NodeIdentity.founder(ofCluster: clusterID)
            .save(fileSystem: PosixFileSystem(), directory: dataDirectory)
    }

    /// Whether `found` has given a directory to this cluster, and no node has started with it since.
    package static func isUnstarted(clusterID: String, dataDirectory: String) -> Bool {
        guard
            let identity = try? NodeIdentity.read(
                fileSystem: PosixFileSystem(), directory: dataDirectory)
        else { return false }
        return identity.isFounder && identity.clusterID == clusterID
    }
}
