internal import Logging
package import MarbleCluster

extension NodeConfiguration {
    /// Looks whether a node with these settings could start, as far as its files say, and changes nothing.
    ///
    /// - Returns: whose the data directory is; nil for a new one.
    /// - Throws: as a start would.
    package func examineFiles() throws(ServerError) -> RaftServer.DirectoryOwner? {
        _ = try NodeCredentials(
            security, clusterID: clusterID, nodeCount: nodeCount,
            logger: Logger(label: "", factory: { _ in SwiftLogNoOpLogHandler() }))
        do {
            return try RaftServer.owner(
                of: dataDirectory, config: clusterConfig, endpoint: endpoint.description,
                isJoining: joinedEndpoint != nil)
        } catch {
            throw ServerError(.dataDirectory, error.message, cause: error)
        }
    }
}
