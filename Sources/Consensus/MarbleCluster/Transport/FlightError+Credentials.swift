package import MarbleFlight

extension FlightError {
    /// What an answer to a node's own call means for who runs the node: credentials that are missing are the node's.
    package var reasonForNode: String {
        guard code == .unauthenticated else { return message }
        return
            """
            the peer didn't accept this node's credentials (\(message)); set \
            auth_peer_token_path on this node to a file with a token that has the role \
            peer in all nodes' access lists
            """
    }
}
