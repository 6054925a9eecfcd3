internal import MarbleEnvironment
package import MarbleRaft

extension RaftServer {
    /// Who a data directory belongs to.
    package struct DirectoryOwner: Sendable {
        package var nodeID: RaftNodeID
        /// Where the other members were reached.
        package var peers: [String]
    }

    /// Reads whose a data directory is, and changes nothing.
    ///
    /// - Parameter isJoining: whether the node is to join a running cluster.
    /// - Returns: nil for a directory of a node that hasn't been started.
    /// - Throws: as `start()` does, if the directory isn't one of this node.
    package static func owner(
        of dataDirectory: String, config: RaftClusterConfig, endpoint: String, isJoining: Bool
    ) throws(RaftError) -> DirectoryOwner? {
        let files = PosixFileSystem()
        guard try NodeIdentity.read(fileSystem: files, directory: dataDirectory) != nil else {
            return nil
        }
        let settings = MemberSettings(config, endpoint: endpoint, isJoining: isJoining)
        let identity = try NodeIdentity.load(
            fileSystem: files, directory: dataDirectory, settings: settings)
        let others = identity.knownMembers(settings).members.filter { $0.nodeID != identity.nodeID }
        return DirectoryOwner(nodeID: identity.nodeID, peers: others.map(\.endpoint))
    }
}
