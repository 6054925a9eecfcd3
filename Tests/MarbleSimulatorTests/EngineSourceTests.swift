import Foundation
import Testing

/// The engine must reach the outside only through its ports, or a seed would not determine a run.
@Suite struct EngineSourceTests {
    private static let clocksAndRandomness: [String] = [
        #"(?<![\w)?])\.(now|random)\b"#, #"\b[A-Z]\w*\.(now|random)\b"#,
        #"\b(Date|UUID|\w+Clock|Hasher)\(\)"#,
        #"\.(shuffled?|randomElement)\(\)"#, #"\.hashValue\b"#,
    ]

    /// The lines of code in some modules that match a pattern, each after its file's name.
    private func lines(in modules: [String], matching pattern: String) throws -> [String] {
        let sources: URL = URL(fileURLWithPath: #filePath).appendingPathComponent(
            "../../../Sources"
        ).standardized
        let expression = try NSRegularExpression(pattern: pattern)
        var found: [String] = []
        for folder in modules.map(sources.appendingPathComponent) {
            for path in try FileManager.default.subpathsOfDirectory(atPath: folder.path)
            where path.hasSuffix(".swift") {
                let file: URL = folder.appendingPathComponent(path)
                for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
                    let code = String(line.drop { $0 == " " })
                    guard !code.hasPrefix("//"),
                        expression.firstMatch(in: code, range: NSRange(0..<code.utf16.count)) != nil
                    else { continue }
                    found.append("\(file.lastPathComponent): \(code)")
                }
            }
        }
        return found
    }

    @Test func `the engine imports no transport, threads or SQL`() throws {
        let allowed: Set<Substring> = [
            "Foundation", "Logging", "MarbleArrow", "MarbleArrowNIO", "MarbleDB",
            "MarbleEnvironment", "MarbleJSON", "MarbleQuery",
            "MarbleRaft", "MarbleReplication", "MarbleStore", "NIOConcurrencyHelpers", "NIOCore",
            "Synchronization",
        ]
        let imports: [String] = try lines(
            in: ["Storage/MarbleEngine"], matching: #"^[@\w ]*\bimport "#)
        #expect(!imports.isEmpty)
        #expect(imports.filter { !allowed.contains($0.split(separator: " ").last ?? "") } == [])
    }

    @Test func `the engine takes time, randomness and tasks from its runtime`() throws {
        let forbidden: [String] =
            Self.clocksAndRandomness + [
                #"\bTask( \{|\(|\.detached|\.immediate|\.sleep)"#,
                #"\b(Thread|BlockingThread|SerialWorker|Dispatch\w+|EventLoop\w*|SystemRandomNumberGenerator|MainActor|actor)\b"#,
            ]
        #expect(
            try lines(in: ["Storage/MarbleEngine"], matching: forbidden.joined(separator: "|"))
                == [])
    }

    @Test func `replicated code uses no system clock or randomness`() throws {
        let uses = try lines(
            in: ["Storage/MarbleDB/Replicated"],
            matching: Self.clocksAndRandomness.joined(separator: "|"))
        // These define the clock for a node's own holds on changes, and the time that the leader writes into commands.
        #expect(
            uses.map { $0.prefix { $0 != ":" } }.sorted() == [
                "ChangeFeed.swift", "CommitTime.swift",
            ])
    }

    @Test func `only the Proposer proposes to the root`() throws {
        let calls: [String] = try lines(
            in: ["Storage/MarbleEngine", "Server/MarbleServer"],
            matching: #"(?<!shards|self)\.propose\("#)
        // The second one implements the port.
        #expect(
            Set(calls.map { $0.prefix { $0 != ":" } }) == ["Proposer.swift", "ServerRaft.swift"])
    }
}
