import MarbleRaft
import Testing

@testable import MarbleCluster
@testable import MarbleReplication

struct GroupHealthTests {
    private let config = RaftClusterConfig(
        clusterID: "test", nodeEndpoints: ["a:1", "b:1", "c:1"], electionTimeout: .seconds(1))

    private func health(
        at seconds: UInt64 = 100, _ change: (inout RaftGroup.Published) -> Void = { _ in }
    ) -> GroupHealth {
        var published = RaftGroup.Published()
        published.leaderID = 2
        published.appliedIndex = 40
        published.commitIndex = 40
        published.reads.lastSuccess = .seconds(99)
        change(&published)
        return GroupHealth(
            published: published, config: config, storageName: "/data", now: .seconds(seconds))
    }

    private func reason(_ status: HealthStatus) -> String {
        guard case .unhealthy(let reason) = status else { return "" }
        return reason
    }

    @Test func `a node whose reads succeed is well`() {
        let health = health()
        #expect(health.log == .healthy)
        #expect(health.leader == .healthy)
        #expect(health.state == .healthy)
    }

    @Test func `a leader that confirms no read isn't enough`() {
        #expect(health(at: 101).leader == .healthy)
        #expect(reason(health(at: 102).leader).contains("no linearizable read has succeeded"))
        #expect(!health { $0.reads.lastSuccess = nil }.leader.isHealthy)
    }

    @Test func `a witness that leads on says which node is needed`() {
        var health = health(at: 102)
        health.isLedByWitness = true
        #expect(
            reason(health.leader).contains(
                "start the node that is down, which has the missing entries"))
    }

    @Test func `without a leader nothing that was read counts`() {
        #expect(reason(health { $0.leaderID = nil }.leader).contains("majority"))
    }

    @Test func `a node that is being filled says how far it is`() {
        let health = health {
            $0.reads = ReadProgress(lastSuccess: nil, awaitedIndex: 1000)
            $0.fetchedByteCount = 4096
        }
        #expect(health.leader == .healthy)
        #expect(reason(health.state).contains("40 of 1000"))
        #expect(reason(health.state).contains("4.0 KiB"))
    }

    @Test func `a log that can't be read says where and why`() {
        let health = health { $0.readFailure = RaftError(.storage, "Input/output error") }
        #expect(reason(health.log).contains("/data"))
        #expect(reason(health.log).contains("Input/output error"))
    }

    @Test func `a read that waits for a moment harms nothing`() {
        #expect(health { $0.reads.awaitedIndex = 41 }.state == .healthy)
    }
}

extension RaftInstant {
    fileprivate static func seconds(_ count: UInt64) -> RaftInstant {
        RaftInstant(nanoseconds: count * 1_000_000_000)
    }
}
