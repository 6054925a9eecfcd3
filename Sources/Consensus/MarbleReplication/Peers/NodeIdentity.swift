internal import Foundation
package import MarbleEnvironment
package import MarbleRaft

/// Who a data directory belongs to: kept in its `identity.json` from the first start on.
///
/// The incarnation is drawn when the directory is made. Peers remember it, so a member whose
/// directory was lost shows itself: the same node ID with another incarnation. Such a node must not
/// vote: it has forgotten whom it voted for, and which entries it promised to keep. The same goes for a
/// directory of which only a part was lost, or that was put back from a copy: starts are numbered, here
/// and in the log, and peers remember the last one.
package struct NodeIdentity: Sendable, Equatable {
    /// What this node remembers of a peer beside its incarnation.
    package struct PeerRecord: Sendable, Equatable, Codable {
        /// The peer's last start that this node has heard of.
        package var start = RaftStart()
        var features = RaftFeatures()
    }

    /// What a member tells a new one of a node, so that it is recognised also by those who have never met it.
    package struct Introduction: Sendable, Codable {
        var incarnation: UInt64
        var start: RaftStart
        var features: RaftFeatures
    }

    package var clusterID: String
    package var nodeID: RaftNodeID
    /// Where this node was reached at its last start.
    package var endpoint: String
    /// The endpoints of the members with which the cluster was founded, in the order of their IDs, as of the last start
    /// before the members changed; empty in a directory whose version didn't keep them, and on a node that joined.
    var members: [String]
    /// Who belonged to the group when that was last committed; nil while these are its founding members.
    package var membership: RaftMembers?
    /// Who has begun the cluster, where that weren't all of its nodes.
    package var firstMajority: FirstMajority?
    package var incarnation: UInt64
    /// Every other member, or the first majority, has said that it knows this node by this incarnation, or not at all.
    package var isProven: Bool
    /// This node has forgotten what it had promised, and has yet to regain its vote in some group (`VoteRecovery`).
    package var hasForgotten = false
    /// With `hasForgotten`, the groups that remain; nil for all of them, including the root.
    package var forgottenShards: ForgottenShards?
    /// Whether a leader may have relied on this node's silence after a start. Once it may, it stays so.
    var honorsLeases = false
    /// The other members have said that this node was removed.
    package var isRemoved = false
    /// What showed that other members lack entries that are committed here. The node doesn't start again before
    /// an operator has decided whose entries count.
    package var divergence: String?
    /// A node that takes this one for a member of its cluster, though this directory has founded another one of the same
    /// name. The node doesn't start again before an operator has decided which cluster counts.
    package var claimant: String?
    /// The last run ended since an entry of the log was damaged. The next start checks all of them, to say so at once.
    package var mustCheckLog = false
    /// The number of the last start; 0 before the first one, and in a directory whose version didn't
    /// count them.
    var startNumber: UInt64 = 0
    /// The last starts that peers may have heard of, the oldest first.
    package var starts: [RaftStart] = []
    /// The incarnations by which this node knows its peers, by node ID.
    package var peers: [String: UInt64]
    /// What else it knows of them.
    package var peerRecords: [String: PeerRecord] = [:]
    /// The peers that have further addresses, so that they can be reached after a restart while their endpoints' path is down.
    var peerAddresses: [String: PeerAddresses] = [:]

    package static let fileName = "identity.json"
    /// So many of its starts a node remembers.
    private static let startCountMax = 32

    var hasForgottenAll: Bool { hasForgotten && forgottenShards == nil }

    /// Gives up the vote in every group.
    mutating func forget() { (hasForgotten, forgottenShards) = (true, nil) }

    /// Earlier releases count on from `startNumber`, so after a downgrade the last start may not have the highest number.
    var highestStartNumber: UInt64 { starts.reduce(startNumber) { max($0, $1.number) } }

    mutating func add(_ start: RaftStart) {
        starts.insert(start, at: starts.firstIndex { $0.number > start.number } ?? starts.count)
        starts = starts.suffix(Self.startCountMax)
    }

    /// Adopts a start of another copy of this directory, and follows it with a new one. Peers then record the new start,
    /// which exposes the other copy should it run again.
    mutating func supersede(_ other: RaftStart) {
        guard other.number < UInt64(Int64.max) else { return }
        var random = SplitMix64(seed: starts.reduce(other.id) { $0 &* 31 &+ $1.id })
        add(other)
        add(RaftStart(number: highestStartNumber + 1, id: random.next() >> 1 | 1))
    }

    /// Reads the directory's identity, or gives it that of a founding member, and checks that it is this node's and
    /// that the node list has the members that the cluster was founded with. Their addresses may change. Once the
    /// members have changed, the node list doesn't count any more.
    ///
    /// - Parameter draw: gives a new directory its incarnation.
    package static func load(
        fileSystem: any FileSystem, directory: String, settings: MemberSettings,
        draw: () -> UInt64 = randomID
    ) throws(RaftError) -> NodeIdentity {
        let (endpoint, isJoining) = (settings.endpoint, settings.isJoining)
        var known = try read(fileSystem: fileSystem, directory: directory)
        guard !isJoining || known?.isFounder != true else {
            throw RaftError(
                .foreignData,
                """
                data directory \(directory) was restored from a backup and bootstraps a new \
                cluster: start it with only its own endpoint in the node list, and let \
                nodes with empty data directories join it
                """
            )
        }
        if isJoining, let last = known?.lastMembers { known?.membership = last }
        if var identity = known, let membership = identity.membership {
            try identity.checkCluster(directory: directory, settings: settings)
            guard !identity.isRemoved, !membership.hasRemoved(identity.nodeID) else {
                throw removed(identity.nodeID)
            }
            identity.endpoint = endpoint
            return identity
        }
        if let known, known.isRemoved { throw removed(known.nodeID) }
        let founder = settings.founders.members.first { $0.endpoint == endpoint }
        guard let nodeID = founder?.nodeID else {
            throw RaftError(
                .invalidConfiguration,
                """
                endpoint \(endpoint) isn't in the node list \
                (\(settings.nodeEndpoints.joined(separator: ", "))): spell it as in the \
                list, or add it to the list of every node; to add a node to a running \
                cluster, let it join instead
                """
            )
        }
        guard var identity = known else {
            let identity = NodeIdentity(
                clusterID: settings.clusterID, nodeID: nodeID, endpoint: endpoint,
                members: settings.nodeEndpoints,
                incarnation: draw(),
                isProven: settings.nodeEndpoints.count == 1, peers: [:])
            try identity.save(fileSystem: fileSystem, directory: directory)
            return identity
        }
        try identity.check(directory: directory, settings: settings, nodeID: nodeID)
        identity.endpoint = endpoint
        identity.members = settings.nodeEndpoints
        return identity
    }

    /// Makes a directory that has a state already that of a new cluster's only member, which hasn't been started yet.
    package static func founder(ofCluster clusterID: String) -> NodeIdentity {
        NodeIdentity(
            clusterID: clusterID, nodeID: 1, endpoint: "", members: [],
            incarnation: randomID(), isProven: true, peers: [:])
    }

    /// That of a node which a cluster has taken in.
    ///
    /// - Parameter peers: by node ID.
    package static func joining(
        as nodeID: RaftNodeID, _ members: RaftMembers, peers: [String: Introduction],
        settings: MemberSettings, incarnation: UInt64 = randomID()
    ) -> NodeIdentity {
        NodeIdentity(
            clusterID: settings.clusterID, nodeID: nodeID, endpoint: settings.endpoint,
            members: [], membership: members, incarnation: incarnation,
            // Nobody had this ID before, so it has promised nothing.
            isProven: true, peers: peers.mapValues(\.incarnation),
            peerRecords: peers.mapValues { PeerRecord(start: $0.start, features: $0.features) })
    }

    /// A number for an incarnation or a start: never 0, and one that signed readers of JSON take.
    package static func randomID() -> UInt64 { .random(in: 1...UInt64(Int64.max)) }

    /// Whether it was made by `founder(ofCluster:)` and not started since.
    package var isFounder: Bool { endpoint.isEmpty }

    /// Who belongs to the group as far as this directory knows without its log and snapshots.
    package func knownMembers(_ settings: MemberSettings) -> RaftMembers {
        membership ?? settings.founders
    }

    /// Whether another member can have what was committed, so that this node isn't the only one to know it.
    package func hasOtherVoters(_ settings: MemberSettings) -> Bool {
        knownMembers(settings).membership.voters.contains { $0 != nodeID }
    }

    /// Whether the node is a witness: one from its first start on, or never.
    package var isWitness: Bool { membership?[nodeID]?.isWitness == true }

    /// Who belonged to the group when this was last saved. A version that didn't keep the list knew how many they are.
    package var lastMembers: RaftMembers {
        if let membership { return membership }
        guard members.isEmpty else { return RaftMembers(founding: members) }
        return RaftMembers(
            founding: (1...(memberCount ?? Int(nodeID))).map { $0 == Int(nodeID) ? endpoint : "" })
    }

    /// The identity of a directory; nil for one without.
    package static func read(
        fileSystem: any FileSystem, directory: String
    ) throws(RaftError) -> NodeIdentity? {
        let path = FilePaths.join(directory, fileName)
        let bytes: [UInt8]
        do {
            guard try fileSystem.exists(path) else {
                let log = OpenedNode.logDirectory(directory)
                if try fileSystem.exists(log), try fileSystem.list(log).contains(where: isSegment) {
                    throw RaftError(
                        damaged: .identity, "\(path) is missing, though the directory has a log"
                    )
                }
                return nil
            }
            // One failed read is no reason to replace the node.
            bytes =
                try (try? fileSystem.readAll(path, byteCountMax: 1 << 20))
                ?? fileSystem.readAll(path, byteCountMax: 1 << 20)
        } catch let error as FileSystemError {
            if error.isMediaError { throw RaftError(damaged: .identity, error.message) }
            throw RaftError(.storage, error.message, cause: error)
        } catch let error as RaftError {
            throw error
        } catch {
            throw RaftError(.storage, "\(path) can't be read", cause: error)
        }
        guard JSONChecksum.isIntact(bytes),
            let identity = try? JSONDecoder().decode(NodeIdentity.self, from: Data(bytes))
        else {
            throw RaftError(
                damaged: .identity, "\(path) is damaged, and isn't readable as a node's identity")
        }
        return identity
    }

    private func checkCluster(
        directory: String, settings: MemberSettings
    ) throws(RaftError) {
        guard clusterID == settings.clusterID else {
            throw RaftError(
                .foreignData,
                "data directory \(directory) belongs to cluster \"\(clusterID)\", not \"\(settings.clusterID)\"; give this node another data directory, or the right cluster ID"
            )
        }
        if let divergence { throw Self.diverged(divergence) }
        if let claimant { throw claimed(by: claimant) }
    }

    private func check(
        directory: String, settings: MemberSettings, nodeID: RaftNodeID
    ) throws(RaftError) {
        try checkCluster(directory: directory, settings: settings)
        let given = settings.nodeEndpoints.joined(separator: ", ")
        let known = members.isEmpty ? "" : " (\(members.joined(separator: ", ")))"
        if let memberCount, memberCount != settings.nodeEndpoints.count {
            throw RaftError(
                .foreignData,
                """
                the node list (\(given)) has \(settings.nodeEndpoints.count) nodes, but \
                data directory \(directory) belongs to a cluster of \(memberCount)\(known); \
                use the cluster's list, in which addresses may change but the nodes and \
                their order may not. If members were added or removed while this node was \
                down, start it with a member's endpoint to join instead of the list
                """
            )
        }
        guard self.nodeID == nodeID else {
            throw RaftError(
                .foreignData,
                "data directory \(directory) belongs to node \(self.nodeID) (\(endpoint)), but \(settings.nodeEndpoints[Int(nodeID) - 1]) is node \(nodeID) in the node list (\(given)); keep the list's order as it was\(known), or give this node another data directory"
            )
        }
        // An endpoint that stands at another place now is a mistake, not a move.
        let isReordered = settings.nodeEndpoints.enumerated().contains { position, endpoint in
            members.firstIndex(of: endpoint).map { $0 != position } ?? false
        }
        guard !isReordered else {
            throw RaftError(
                .foreignData,
                """
                the node list (\(given)) is in a different order than the \
                cluster's\(known); restore the original order
                """
            )
        }
    }

    static func removed(_ nodeID: RaftNodeID) -> RaftError {
        RaftError(
            .foreignData,
            """
            node \(nodeID) was removed from the cluster, so it stops; to add it again \
            as a new member, give it an empty data directory and any member's endpoint \
            to join
            """
        )
    }

    static func diverged(_ reason: String) -> RaftError {
        RaftError(
            .storage,
            """
            \(reason). This node stops because it may have the only copy of those \
            entries: keep a copy of its data directory, then remove the directory so \
            that the node follows the others
            """
        )
    }

    func claimed(by claimant: String) -> RaftError {
        RaftError(
            .foreignData,
            """
            there are two clusters named "\(clusterID)": the node at \(claimant) \
            considers this node a member of its cluster, but this node's data directory \
            has bootstrapped another cluster, which can happen after the directory is \
            emptied, restored or replaced with a copy. This node stops. To continue \
            with the other cluster: keep a copy of the directory, which has the only \
            copy of the data written here; remove node \(nodeID) there (marble members \
            remove); and start this node with an empty directory and \(claimant) to \
            join. To continue with this cluster: stop the other nodes, and run marble \
            recover on the directory
            """
        )
    }

    private static func isSegment(_ file: String) -> Bool { file.hasSuffix(".segment") }

    /// How many members the cluster was founded with, where this is known. A version that didn't keep
    /// their list had heard of every peer by the time that it voted.
    private var memberCount: Int? {
        if !members.isEmpty { return members.count }
        guard isProven else { return nil }
        return max(peers.keys.compactMap(Int.init).max() ?? 1, Int(nodeID))
    }

    package func save(fileSystem: any FileSystem, directory: String) throws(RaftError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        do {
            let bytes = JSONChecksum.added(to: [UInt8](try encoder.encode(self)))
            try fileSystem.writeFileAtomically(
                FilePaths.join(directory, Self.fileName), bytes)
        } catch {
            let isFull = (error as? FileSystemError)?.code == .noSpace
            throw RaftError(
                isFull ? .noSpace : .storage, "the node's identity can't be saved in \(directory)",
                cause: error)
        }
    }

    /// The incarnation by which this node knows a member, or itself.
    package func incarnation(of member: RaftNodeID) -> UInt64? {
        member == nodeID ? incarnation : peers[String(member)]
    }

    /// Takes over what a peer says of how the cluster has begun. That outweighs whom this node has met first.
    mutating func learn(_ other: FirstMajority) {
        // No cluster has more founders than IDs, and the identity's file has a limit.
        guard other.incarnations.count <= lastMembers.lastNodeID else { return }
        let merged = firstMajority?.merging(other) ?? other
        firstMajority = merged
        for peer in merged.nodeIDs where peer != nodeID && merged[peer] != incarnation(of: peer) {
            peers[String(peer)] = merged[peer]
            peerRecords[String(peer)]?.start = RaftStart()
        }
    }
}

extension NodeIdentity: Codable {
    private enum CodingKeys: String, CodingKey {
        case clusterID = "cluster_id"
        case nodeID = "node_id"
        case endpoint
        case members
        case membership
        case firstMajority = "first_majority"
        case incarnation
        case isProven = "proven"
        case hasForgotten = "has_forgotten"
        case forgottenShards = "forgotten_shards"
        case honorsLeases = "honors_leases"
        case isRemoved = "removed"
        case divergence
        case claimant
        case mustCheckLog = "must_check_log"
        case startNumber = "start_number"
        case starts
        case peers
        case peerRecords = "peer_records"
        case peerAddresses = "peer_addresses"
    }

    package init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: CodingKeys.self)
        clusterID = try values.decode(String.self, forKey: .clusterID)
        nodeID = try values.decode(RaftNodeID.self, forKey: .nodeID)
        endpoint = try values.decode(String.self, forKey: .endpoint)
        incarnation = try values.decode(UInt64.self, forKey: .incarnation)
        isProven = try values.decode(Bool.self, forKey: .isProven)
        peers = try values.decode([String: UInt64].self, forKey: .peers)
        // The first release didn't write these.
        members = try values.decodeIfPresent([String].self, forKey: .members) ?? []
        membership = try values.decodeIfPresent(RaftMembers.self, forKey: .membership)
        firstMajority = try values.decodeIfPresent(FirstMajority.self, forKey: .firstMajority)
        hasForgotten = try values.decodeIfPresent(Bool.self, forKey: .hasForgotten) ?? false
        forgottenShards = try values.decodeIfPresent(ForgottenShards.self, forKey: .forgottenShards)
        divergence = try values.decodeIfPresent(String.self, forKey: .divergence)
        claimant = try values.decodeIfPresent(String.self, forKey: .claimant)
        mustCheckLog = try values.decodeIfPresent(Bool.self, forKey: .mustCheckLog) ?? false
        honorsLeases = try values.decodeIfPresent(Bool.self, forKey: .honorsLeases) ?? false
        isRemoved = try values.decodeIfPresent(Bool.self, forKey: .isRemoved) ?? false
        startNumber = try values.decodeIfPresent(UInt64.self, forKey: .startNumber) ?? 0
        starts = try values.decodeIfPresent([RaftStart].self, forKey: .starts) ?? []
        peerRecords =
            try values.decodeIfPresent([String: PeerRecord].self, forKey: .peerRecords) ?? [:]
        // The next greetings restore these, so a damaged record is no reason to stop.
        peerAddresses =
            (try? values.decode([String: PeerAddresses].self, forKey: .peerAddresses)) ?? [:]
    }
}
