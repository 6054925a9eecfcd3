import MarbleEnvironment
import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite("PeerRecords")
struct PeerRecordsTests {
    /// A founder of a cluster of three, on a disk of its own.
    private struct Node {
        let id: RaftNodeID
        var disk = VirtualFileSystem()
        var addresses: [String] = []
        var records: PeerRecords!

        init(_ id: RaftNodeID) throws {
            self.id = id
            try disk.createDirectory("/node")
            try start()
        }

        mutating func start() throws {
            var settings = MemberSettings(
                clusterID: "c", founders: RaftMembers(founding: ["n1:1", "n2:1", "n3:1"]),
                endpoint: "n\(id):1")
            settings.addresses = addresses
            let opened = try OpenedNode.open(
                settings: settings, fileSystem: disk, dataDirectory: "/node", stateMachine: Tally(),
                groupID: 1, layout: .init(segmentByteCount: 4096, fillsSegments: false))
            try opened.store.close()
            records = PeerRecords(opened, settings: settings)
        }

        /// Saves what is to be saved, and returns what else is to be done.
        @discardableResult
        mutating func settle() throws -> [PeerRecords.Action] {
            let actions = records.takeActions()
            for case .save(let identity) in actions {
                try identity.save(fileSystem: disk, directory: "/node")
                records.saveEnded(isSaved: true)
                return try actions + settle()
            }
            return actions
        }

        mutating func answer(_ hello: RaftHello) throws -> RaftHello {
            records.greeted(hello, token: 1, isCallable: true)
            return try #require(settle().answer).get()
        }

        mutating func call(_ peer: inout Node) throws {
            let core = RaftCore(
                configuration: RaftCoreConfiguration(nodeID: id, voters: [1, 2, 3], seed: 1),
                hardState: RaftHardState(term: 0, votedFor: nil), log: RaftLogSummary(),
                now: RaftInstant(nanoseconds: 0))
            let answer = try peer.answer(records.hello)
            #expect(records.answered(answer, by: peer.id, at: answer.endpoint, core: core) == .open)
        }
    }

    private var one: Node
    private var two: Node
    private var three: Node

    init() throws { (one, two, three) = try (Node(1), Node(2), Node(3)) }

    private mutating func greetBoth() throws {
        try one.call(&two)
        try one.call(&three)
    }

    @Test mutating func `an unknown caller is answered once the disk knows it, and else refused`()
        throws
    {
        two.records.greeted(one.records.hello, token: 1, isCallable: true)
        #expect(two.records.takeActions().answer == nil)
        two.records.saveEnded(isSaved: false)
        let answer = try #require(two.records.takeActions().answer)
        #expect(throws: PeerRecords.Refusal.self) { try answer.get() }
        #expect(try two.answer(one.records.hello).nodeID == 2)
    }

    @Test mutating func `both ends of a call keep the latest addresses across a restart`() throws {
        for further in [["a:1", "b:1"], ["c:1"], []] {
            (one.addresses, two.addresses) = (further.map { "one-\($0)" }, further)
            try one.start()
            try two.start()
            try one.call(&two)
            try one.settle()
            try one.start()
            try two.start()
            #expect(one.records.addresses.map(\.endpoint) == (further.isEmpty ? [] : ["n2:1"]))
            #expect(one.records.addresses.flatMap(\.further) == two.addresses)
            #expect(two.records.addresses.flatMap(\.further) == one.addresses)
        }
    }

    @Test mutating func `a greeting with excessive addresses leaves the identity readable`() throws
    {
        var hello = two.records.hello
        hello.addresses =
            [String(repeating: "a", count: 2 << 20) + ":1"] + (1...60_000).map { "host:\($0)" }
        _ = try one.answer(hello)
        try one.start()
        #expect(one.records.addresses.map(\.further) == [(1...7).map { "host:\($0)" }])
    }

    @Test mutating func `the addresses of a removed member are forgotten`() throws {
        (two.addresses, three.addresses) = (["b:1"], ["c:1"])
        try two.start()
        try three.start()
        try greetBoth()
        let members = RaftMembers(founding: ["n1:1", "n2:1", "n3:1"])
        one.records.membersChanged(members.removing(3), isSettled: true)
        #expect(one.records.identity.peerAddresses.mapValues(\.further) == ["2": ["b:1"]])
    }

    @Test mutating func `a new node whose disk was full votes once it has space`() throws {
        try greetBoth()
        #expect(!one.records.takeActions().allowsVoting)
        one.records.saveEnded(isSaved: false)
        #expect(one.records.takeActions().isEmpty)
        one.records.retrySaving()
        #expect(try one.settle().allowsVoting)
    }

    @Test
    mutating func
        `a loss that is found while the identity is written outweighs what was decided before`()
        throws
    {
        try greetBoth()
        try one.settle()
        let copy = one.disk.copy()
        try one.start()
        try one.call(&three)
        one.disk = copy
        try one.start()
        // It has something new to write down, and only a peer that knows of no later start answers in time.
        one.records.greeted(two.records.hello, token: 1, isCallable: true)
        try one.call(&two)
        one.records.waited()
        _ = one.records.takeActions()
        try one.call(&three)
        one.records.saveEnded(isSaved: true)
        #expect(try !one.settle().allowsVoting)
        #expect(one.records.learnerReason?.contains("old copy") == true)
    }

    @Test
    mutating func `an old copy is found out, however often it was started, and answers were lost`()
        throws
    {
        try greetBoth()
        try one.settle()
        let copy = one.disk.copy()
        try one.start()
        try greetBoth()
        one.disk = copy
        try one.start()
        two.records.greeted(one.records.hello, token: 1, isCallable: true)
        #expect(
            try two.settle().contains { if case .peerIsOldCopy(1) = $0 { true } else { false } })
        for _ in 0..<3 {
            try one.start()
            _ = try two.answer(one.records.hello)
            _ = try three.answer(one.records.hello)
        }
        try greetBoth()
        #expect(try !one.settle().allowsVoting)
        #expect(one.records.learnerReason?.contains("old copy") == true)
    }

    @Test mutating func `an old copy that has regained its vote exposes the other copy`() throws {
        try greetBoth()
        try one.settle()
        let copy: VirtualFileSystem = one.disk.copy()
        for _ in 0..<3 { try one.start() }
        try greetBoth()
        let other: VirtualFileSystem = exchange(&one.disk, with: copy)
        try one.start()
        for _ in 0..<3 {
            #expect(!one.records.knowsStart(2))
            try greetBoth()
            #expect(try !one.settle().allowsVoting)
        }
        #expect(one.records.knowsStart(2) && one.records.mayRegainVote)
        one.records.regainVote(except: ForgottenShards())
        #expect(try one.settle().allowsVoting)
        for (disk, votes) in [(one.disk, true), (other, false)] {
            one.disk = disk
            try one.start()
            try greetBoth()
            #expect(try one.settle().allowsVoting == votes)
        }
    }

    @Test mutating func `a start after a downgrade outnumbers those that were superseded`() throws {
        var identity: NodeIdentity = one.records.identity
        identity.supersede(RaftStart(number: 8, id: 1))
        // How version 0.3.0 counts its start.
        identity.starts.append(RaftStart(number: 2, id: 2))
        try identity.save(fileSystem: one.disk, directory: "/node")
        try one.start()
        #expect(one.records.hello.start.number == 10)
    }

    @Test func `no flipped bit changes an identity unnoticed`() throws {
        let path: String = "/node/identity.json"
        for offset in try one.disk.readAll(path).indices {
            try one.disk.flip(path, at: offset, mask: 1)
            let read: NodeIdentity? = try? .read(fileSystem: one.disk, directory: "/node")
            #expect(read == nil || read == one.records.identity)
            try one.disk.flip(path, at: offset, mask: 1)
        }
    }

    @Test mutating func `a node that was started very often without its peers keeps its vote`()
        throws
    {
        try greetBoth()
        try one.settle()
        for _ in 0..<40 { try one.start() }
        try greetBoth()
        #expect(try one.settle().allowsVoting)
        #expect(one.records.identity.starts.count == 32)
    }

    @Test mutating func `a greeting that comes late isn't taken for one of an old copy`() throws {
        let late = one.records.hello
        try one.start()
        try one.call(&two)
        two.records.greeted(late, token: 1, isCallable: true)
        #expect(try !two.settle().contains { if case .peerIsOldCopy = $0 { true } else { false } })
    }

    @Test mutating func `the members in the log tell of a lost directory that no peer has met`()
        throws
    {
        try one.call(&two)
        let entry = two.records.identifying(two.records.identity.lastMembers.adding("n4:1")).payload
        let members = try #require(RaftMembers(payload: entry))
        three.records.membersChanged(members, isSettled: true)
        // It reads them itself.
        one = try Node(1)
        one.records.membersChanged(members, isSettled: true)
        try one.settle()
        #expect(one.records.learnerReason?.contains("directory is new") == true)
        // Or hears it from one who has.
        one = try Node(1)
        try one.call(&three)
        try one.settle()
        #expect(one.records.learnerReason?.contains("directory is new") == true)
    }

    @Test
    mutating func
        `a removed node is of another cluster only if it is a founder that was never met`() throws
    {
        var hello = two.records.hello
        hello.firstMajority = FirstMajority(incarnations: [
            one.records.hello.incarnation, hello.incarnation, 0,
        ])
        _ = try one.answer(hello)
        let members = one.records.identity.lastMembers.adding("n4:1").removing(3).removing(4)
        one.records.membersChanged(members, isSettled: true)
        var founder = three.records.hello
        let joiner = RaftHello(clusterID: "c", nodeID: 4, endpoint: "n4:1", incarnation: 44)
        func refusal(_ caller: RaftHello) -> PeerRecords.Refusal.Kind? {
            #expect(throws: PeerRecords.Refusal.self) { try one.answer(caller) }?.kind
        }
        #expect(refusal(founder) == .removed)
        founder.hasTakenPart = true
        #expect(refusal(founder) == .secondCluster)
        var started = joiner
        started.hasTakenPart = true
        #expect(refusal(started) == .removed)
    }

    @Test
    mutating func `a learner with a new directory is of the cluster that its old one has begun`()
        throws
    {
        var hello = two.records.hello
        hello.firstMajority = FirstMajority(incarnations: [
            one.records.hello.incarnation, hello.incarnation, 0,
        ])
        try one.call(&three)
        try three.call(&one)
        try three.call(&two)
        try three.settle()
        one = try Node(1)
        try one.call(&three)
        try one.settle()
        #expect(one.records.hello.hasTakenPart)
        #expect(try one.answer(hello).firstMajority == hello.firstMajority)
    }

    @Test mutating func `a lost log stays known after a start that came to nothing`() throws {
        try greetBoth()
        try one.settle()
        for file in try one.disk.list("/node/log") { try one.disk.remove("/node/log/\(file)") }
        try one.start()
        try one.start()
        try greetBoth()
        #expect(try !one.settle().allowsVoting)
        #expect(one.records.learnerReason != nil)
    }
}

extension [PeerRecords.Action] {
    fileprivate var allowsVoting: Bool {
        contains { if case .allowVoting = $0 { true } else { false } }
    }

    fileprivate var answer: Result<RaftHello, PeerRecords.Refusal>? {
        for case .answer(_, _, let answer) in self { return answer }
        return nil
    }
}
