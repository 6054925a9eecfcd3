import MarbleEnvironment
import MarbleRaft
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

@Suite("NodeIdentity")
struct NodeIdentityTests {
    private let founded = RaftClusterConfig(
        clusterID: "c", nodeEndpoints: ["a:1", "b:1", "c:1"])
    private var settings: MemberSettings {
        MemberSettings(founded, endpoint: "a:1", isJoining: false)
    }

    private func load(
        _ directory: String, _ endpoints: [String], nodeID: RaftNodeID
    ) throws(RaftError) -> NodeIdentity {
        var config = founded
        config.nodeEndpoints = endpoints
        return try NodeIdentity.load(
            fileSystem: PosixFileSystem(), directory: directory,
            settings: MemberSettings(config, endpoint: endpoints[Int(nodeID) - 1], isJoining: false)
        )
    }

    @Test(arguments: [["a:1"], ["a:1", "b:1"], ["a:1", "b:1", "c:1", "d:1"]])
    func `another number of members is refused with both lists`(_ endpoints: [String]) throws {
        try withTemporaryDirectory { directory in
            _ = try load(directory, founded.nodeEndpoints, nodeID: 1)
            let error = #expect(throws: RaftError.self) {
                _ = try load(directory, endpoints, nodeID: 1)
            }
            #expect(error?.code == .foreignData)
            #expect(error?.message.contains("(a:1, b:1, c:1)") == true)
            #expect(error?.message.contains("(\(endpoints.joined(separator: ", ")))") == true)
        }
    }

    @Test func `another place in the list is refused with both lists`() throws {
        try withTemporaryDirectory { directory in
            _ = try load(directory, founded.nodeEndpoints, nodeID: 1)
            let error = #expect(throws: RaftError.self) {
                _ = try load(directory, ["b:1", "a:1", "c:1"], nodeID: 2)
            }
            #expect(error?.code == .foreignData)
            #expect(error?.message.contains("(b:1, a:1, c:1)") == true)
            #expect(error?.message.contains("(a:1, b:1, c:1)") == true)
        }
    }

    @Test func `another order of the others is refused, and not remembered`() throws {
        try withTemporaryDirectory { directory in
            _ = try load(directory, founded.nodeEndpoints, nodeID: 3)
            let error = #expect(throws: RaftError.self) {
                _ = try load(directory, ["b:1", "a:1", "c:1"], nodeID: 3)
            }
            #expect(error?.message.contains("(b:1, a:1, c:1)") == true)
            #expect(error?.message.contains("(a:1, b:1, c:1)") == true)
            #expect(try load(directory, founded.nodeEndpoints, nodeID: 3).members.first == "a:1")
        }
    }

    @Test func `a log without an identity is named`() throws {
        try withTemporaryDirectory { directory in
            let files = PosixFileSystem()
            try files.createDirectory(FilePaths.join(directory, "log"))
            try files.writeFileAtomically(
                FilePaths.join(directory, "log/0000000000000001.segment"), [0])
            let error = #expect(throws: RaftError.self) {
                _ = try load(directory, founded.nodeEndpoints, nodeID: 1)
            }
            #expect(error?.message.contains("identity.json is missing") == true)
        }
    }

    @Test func `a node that has what others lost doesn't start before somebody decides`() throws {
        try withTemporaryDirectory { directory in
            var identity = try load(directory, founded.nodeEndpoints, nodeID: 1)
            identity.divergence = "entry 7 is committed on node 1 only"
            try identity.save(fileSystem: PosixFileSystem(), directory: directory)
            let error = #expect(throws: RaftError.self) {
                _ = try load(directory, founded.nodeEndpoints, nodeID: 1)
            }
            #expect(error?.message.contains("entry 7") == true)
            #expect(error?.message.contains("remove the directory") == true)
        }
    }

    @Test func `all addresses may change`() throws {
        try withTemporaryDirectory { directory in
            let before = try load(directory, founded.nodeEndpoints, nodeID: 2)
            let after = try load(directory, ["x:2", "y:2", "z:2"], nodeID: 2)
            #expect(after.incarnation == before.incarnation)
            #expect(after.endpoint == "y:2")
            #expect(after.members == ["x:2", "y:2", "z:2"])
        }
    }

    @Test func `once the members have changed, the node list doesn't count`() throws {
        try withTemporaryDirectory { directory in
            var identity = try load(directory, founded.nodeEndpoints, nodeID: 2)
            identity.membership = identity.knownMembers(settings).adding("d:1").removing(1)
            try identity.save(fileSystem: PosixFileSystem(), directory: directory)
            let after = try load(directory, ["x:1", "b:2"], nodeID: 2)
            #expect(after.nodeID == 2)
            #expect(after.endpoint == "b:2")
            #expect(after.membership == identity.membership)
            #expect(after.knownMembers(settings).members.map(\.nodeID) == [2, 3, 4])
        }
    }

    /// What `dd6f2b5` wrote.
    private static let released = """
        {
          "cluster_id" : "c",
          "endpoint" : "a:1",
          "incarnation" : 2647892768581652688,
          "node_id" : 1,
          "peers" : { "2" : 5960160705571771962, "3" : 7743631674652109667 },
          "proven" : true
        }
        """

    @Test func `a directory of the first release is taken with its members only`() throws {
        try withTemporaryDirectory { directory in
            let files = PosixFileSystem()
            try files.writeFileAtomically(
                FilePaths.join(directory, NodeIdentity.fileName), Array(Self.released.utf8))
            let identity = try load(directory, founded.nodeEndpoints, nodeID: 1)
            #expect(identity.isProven)
            #expect(identity.incarnation(of: 3) == 7_743_631_674_652_109_667)
            #expect(throws: RaftError.self) { _ = try load(directory, ["a:1"], nodeID: 1) }
            #expect(throws: RaftError.self) {
                _ = try load(directory, ["a:1", "b:1", "c:1", "d:1", "e:1"], nodeID: 1)
            }
        }
    }
}
