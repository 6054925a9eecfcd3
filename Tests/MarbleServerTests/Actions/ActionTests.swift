import Foundation
import MarbleArrow
import MarbleFlight
import NIOCore
import Testing

@testable import MarbleServer

extension ClusterTests {
    @Suite(.serialized) struct ActionTests {
        private static let schemaText = Data(
            ArrowIPC.encodeEncapsulatedSchema(TestCluster.schema(keyed: false))
        ).base64EncodedString()

        @Test func `tables are created and dropped through any node`() async throws {
            try await TestCluster.with { cluster in
                // Each attempt uses a new table, because a failed create or drop may have taken effect.
                var attemptCount = 0
                try await cluster.retrying {
                    attemptCount += 1
                    try await Self.createAndDrop("t\(attemptCount)", in: cluster)
                }
            }
        }

        private static func createAndDrop(_ table: String, in cluster: TestCluster) async throws {
            let (leader, follower) = try await cluster.leaderAndFollower()
            let name = "{\"table\": \"\(table)\"}"
            let body =
                "{\"table\": \"\(table)\", \"schema\": \"\(schemaText)\", \"primary_key\": [\"id\"]}"
            let created = try await cluster.action("create_table", body, on: follower)
            #expect(created.contains("\"table\":\"\(table)\""))
            let error = await #expect(throws: FlightError.self) {
                try await cluster.retrying {
                    try await cluster.action("create_table", body, on: leader)
                }
            }
            #expect(error?.code == .alreadyExists)
            // The locations omit a node while it is reported as stalled.
            let client = cluster.clients[follower]
            let deadline = ContinuousClock.now + .seconds(120)
            var info = try await client.getFlightInfo(.path([table]))
            while info.endpoints.first?.locations.count != 3, ContinuousClock.now < deadline {
                try await Task.sleep(for: .milliseconds(20))
                info = try await client.getFlightInfo(.path([table]))
            }
            #expect(info.endpoints.first?.locations.count == 3)
            _ = try await cluster.action("drop_table", name, on: follower)
            let missing = await #expect(throws: FlightError.self) {
                _ = try await cluster.retrying { try await cluster.get(name, on: follower) }
            }
            #expect(missing?.code == .notFound)
            #expect(missing?.message.contains("\"\(table)\"") == true)
        }

        @Test func `status has the documented keys`() async throws {
            try await TestCluster.with(nodeCount: 1) { cluster in
                _ = try await cluster.leaderAndFollower()
                let status = try await cluster.action("status", on: 0)
                for key in [
                    "cluster_id", "node_id", "endpoint", "version", "groups", "group", "role",
                    "term",
                    "leader", "commit_index", "applied_index", "first_index", "last_index",
                    "members",
                    "kind", "match_index", "healthy",
                ] {
                    #expect(status.contains("\"\(key)\":"))
                }
            }
        }

        @Test func `a bad body is named, and an unknown action too`() async throws {
            try await TestCluster.with(nodeCount: 1) { cluster in
                _ = try await cluster.leaderAndFollower()
                for (action, body, name) in [
                    ("drop_table", "{}", "needs the key \"table\""),
                    ("drop_table", "{\"tabel\": \"t\"}", "unknown key \"tabel\""),
                    ("create_table", "{\"table\": \"t\", \"shema\": \"\"}", "\"shema\""),
                    (
                        "create_table", "{\"table\": \"t\", \"schema\": \"bm8gc2NoZW1h\"}",
                        "isn't an Arrow schema"
                    ),
                    ("drop_table", "{\"table\": \"t\", \"force\": true}", "force"),
                    ("drop_table", "{\"table\": 5}", "table"),
                    ("create_table", "{\"table\": \"t\", \"schema\": \"%\"}", "base64"),
                    ("create_table", "{\"table\": \"t\", \"schema\": \"AAAA\"}", "t"),
                    ("status", "{\"verbose\": true}", "verbose"),
                    ("drop_table", "{", "JSON"),
                ] {
                    let error = await #expect(throws: FlightError.self) {
                        try await cluster.retrying { try await cluster.action(action, body, on: 0) }
                    }
                    #expect(error?.code == .invalidArgument, "\(action) \(body)")
                    #expect(error?.message.contains(name) == true, "\(action) \(body)")
                }
                let unknown = await #expect(throws: FlightError.self) {
                    try await cluster.action("explode", on: 0)
                }
                #expect(unknown?.code == .unimplemented)
                #expect(unknown?.message.contains("create_table") == true)
            }
        }

        @Test func `every action is listed with one line`() async throws {
            try await TestCluster.with(nodeCount: 1) { cluster in
                let actions = try await cluster.clients[0].listActions()
                for action in ServerAction.allCases {
                    let listed = actions.first { $0.type == action.rawValue }
                    #expect(listed?.description.isEmpty == false)
                }
            }
        }

        @Test func `the actions of generic Flight clients are answered`() async throws {
            try await TestCluster.with(nodeCount: 1) { cluster in
                let client = cluster.clients[0]
                _ = try await cluster.leaderAndFollower()
                _ = try await cluster.retrying {
                    try await cluster.put("t", [(TestCluster.batch([(1, "a")]), nil)], on: 0)
                }
                let info = try await cluster.retrying {
                    try await client.getFlightInfo(.path(["t"]))
                }
                let endpoint = try #require(info.endpoints.first)
                #expect(try await client.cancelFlightInfo(info) == .notCancellable)
                #expect(try await client.renewFlightEndpoint(endpoint) == endpoint)
                // What somebody has pinned outlives the flights that read it.
                let pinned = try await cluster.retrying {
                    try await cluster.action("pin", "{\"seconds\": 600}", on: 0)
                }
                let index = try #require(pinned.firstMatch(of: /"index": ?(\d+)/)?.output.1)
                let query = FlightDescriptor.command(
                    ByteBuffer(string: "{\"table\": \"t\", \"as_of\": \(index)}"))
                let ofPinned = try await cluster.retrying { try await client.getFlightInfo(query) }
                #expect(try await client.cancelFlightInfo(ofPinned) == .notCancellable)
                _ = try await cluster.retrying { try await client.getFlightInfo(query) }
                let error = await #expect(throws: FlightError.self) {
                    _ = try await client.renewFlightEndpoint(
                        FlightEndpoint(ticket: FlightTicket("of another server")))
                }
                #expect(error?.code == .invalidArgument)
                let listed = try await client.listActions().map(\.type)
                #expect(
                    listed.contains("CancelFlightInfo") && listed.contains("RenewFlightEndpoint"))
            }
        }

        @Test func `leadership is handed to the node that is named`() async throws {
            try await TestCluster.with { cluster in
                // A stall can cause another election during or just after a transfer.
                var leads = false
                for _ in 0..<3 where !leads {
                    leads = try await cluster.retrying { () async throws -> Bool in
                        let (_, follower) = try await cluster.leaderAndFollower()
                        _ = try await cluster.action(
                            "transfer_leadership", "{\"node_id\": \(follower + 1)}", on: follower)
                        return try await cluster.leads(follower)
                    }
                }
                #expect(leads)
            }
        }
    }
}
