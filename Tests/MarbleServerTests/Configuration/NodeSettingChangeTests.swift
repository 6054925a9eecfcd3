import MarbleCluster
import MarbleJSON
import Testing

@testable import MarbleServer

@Suite struct NodeSettingChangeTests {
    private func load(_ change: (inout NodeSettings) -> Void = { _ in }) async throws
        -> NodeConfiguration
    {
        var flags = NodeSettings()
        flags.endpoint = "a:1"
        flags.nodeEndpoints = ["a:1"]
        flags.clusterID = "test"
        flags.dataDirectory = "/nowhere"
        change(&flags)
        return try await .load(flags: flags, environment: ["MARBLE_LOG_LEVEL": "error"], file: nil)
    }

    @Test func `settings change as they are declared, the others ask for a restart`() async throws {
        for setting in NodeSetting.allCases {
            var configuration = try await load()
            let text = configuration.value(of: setting).settingText ?? ""
            guard setting.declaration.canChange else {
                let error = #expect(throws: ServerError.self) {
                    try configuration.change(setting, to: text)
                }
                #expect(error?.message.hasSuffix("restart the node") == true)
                continue
            }
            try configuration.change(setting, to: text)
            #expect(configuration.source(of: setting) == .changed)
        }
    }

    @Test func `a change keeps the rules of the start`() async throws {
        var configuration = try await load()
        for (setting, text, reason) in [
            (.leaderPriority, "1001", "from 0 to 1000"), (.snapshotDistance, "few", "an integer"),
            (.logLevel, "loud", "trace, debug"), (.logLevels, "rft=debug", "no component"),
            (.memoryByteCountMax, "1", "at least"),
        ] as [(NodeSetting, String, String)] {
            let error = #expect(throws: ServerError.self) {
                try configuration.change(setting, to: text)
            }
            #expect(error?.message.contains(reason) == true, "\(String(describing: error))")
        }
        #expect(configuration.changedSettings.isEmpty)
    }

    @Test func `SQL's disk space follows its memory unless it was given`() async throws {
        var configuration = try await load()
        try configuration.change(.sqlMemoryByteCountMax, to: "200000000")
        #expect(configuration.sql.spillByteCountMax == 800_000_000)
        configuration = try await load { $0.sqlSpillByteCountMax = 7 }
        try configuration.change(.sqlMemoryByteCountMax, to: "200000000")
        #expect(configuration.sql.spillByteCountMax == 7)
    }

    @Test func `a reload takes what can change, and names what waits for a restart`() async throws {
        var configuration = try await load()
        try configuration.change(.leaderPriority, to: "7")
        let new = try await load {
            $0.snapshotDistance = 50
            $0.electionTimeoutMilliseconds = 2000
        }
        let (changed, waiting) = try configuration.take(new)
        #expect(changed == [.snapshotDistance, .leaderPriority])
        #expect(waiting == [.electionTimeout])
        #expect(configuration.snapshotDistance == 50)
        #expect(configuration.leaderPriority == 0)
        #expect(configuration.electionTimeout == .milliseconds(1500))
        #expect(configuration.source(of: .snapshotDistance) == .flag)
        #expect(configuration.source(of: .logLevel) == .environment)
        #expect(configuration.source(of: .leaderPriority) == .default)
    }
}
