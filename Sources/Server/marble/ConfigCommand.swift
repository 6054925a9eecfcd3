import ArgumentParser
import MarbleJSON
import NIOCore

/// Shows and changes the settings of a node that runs.
struct ConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config",
        abstract: "Shows a node's settings and changes them at run time.",
        subcommands: [Show.self, Set.self, Reload.self], defaultSubcommand: Show.self)

    /// Which node, and how it is asked.
    struct Target: ParsableArguments {
        @Option(
            help:
                "The node to connect to: HOST:PORT. The default is the first node in MARBLE_CONNECT, if that is set."
        )
        var endpoint = String(ClusterAddress.defaultText.prefix { $0 != "," })

        @Flag(help: "Print JSON.")
        var json = false

        @OptionGroup(title: "TLS and credentials") var access: ClientAccess

        /// Has the node carry out an action, and prints its answer: as JSON, or as the lines that `text` makes of it.
        func run(
            _ action: String, _ body: (inout JSONWriter) -> Void = { _ in },
            _ text: (JSONValue) -> [String]
        ) async throws {
            try print(await act(action, body), text)
        }

        func act(_ action: String, _ body: (inout JSONWriter) -> Void = { _ in }) async throws
            -> JSONValue
        {
            try await NodeStatus.act(
                action, JSONWriter.object(body), at: endpoint, try access.configuration())
        }

        func print(_ answer: JSONValue, _ text: (JSONValue) -> [String]) throws {
            guard json else { return try StandardOutput.line(text(answer).joined(separator: "\n")) }
            var writer = JSONWriter()
            writer.value(answer)
            try StandardOutput.line(String(buffer: writer.buffer))
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Shows the effective settings and their sources.")
        @OptionGroup var target: Target

        func run() async throws {
            try await target.run("settings") { answer in
                let file = answer["config_file"]?.stringValue
                var rows = [["SETTING", "CHANGES", "SOURCE", "VALUE"]]
                for setting in answer["settings"]?.arrayValue ?? [] {
                    let source = setting["source"]?.stringValue ?? "-"
                    rows.append([
                        setting["setting"]?.stringValue ?? "-",
                        setting["can_change"]?.booleanValue == true ? "any time" : "by restart",
                        source == "file" ? file ?? source : source,
                        ConfigCommand.text(setting["value"]),
                    ])
                }
                return TextTable(rows: rows).lines
            }
        }
    }

    struct Set: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Changes a setting until the node restarts.",
            discussion:
                "Affects only the node at --endpoint. marble config shows which settings can change at run time."
        )
        @Argument(help: "The setting's key in the configuration file.") var name: String
        @Argument(help: "The value; lists are comma-separated.") var value: String
        @OptionGroup var target: Target

        func run() async throws {
            try await target.run(
                "change_setting",
                {
                    $0.member("setting", name)
                    $0.member("value", value)
                }
            ) { answer in
                let (value, previous) = (answer["value"], answer["previous"])
                let change =
                    "\(name) of node \(ConfigCommand.text(answer["node_id"])) is now \(ConfigCommand.text(value))"
                return ["\(change) (was \(ConfigCommand.text(previous)))"]
                    + (answer["notes"]?.arrayValue ?? []).compactMap(\.stringValue)
            }
        }
    }

    struct Reload: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reload",
            abstract: "Reloads a node's configuration file.",
            discussion:
                "Applies the settings that can change at run time; the others take effect at the next restart. Changes made with marble config set are reverted."
        )
        @OptionGroup var target: Target

        func run() async throws {
            try await target.run("reload_settings") { answer in
                func lines(_ key: String, _ verb: String) -> [String] {
                    (answer[key]?.arrayValue ?? []).map {
                        "\(ConfigCommand.text($0["setting"])) \(verb) \(ConfigCommand.text($0["value"]))"
                    }
                }
                let found =
                    lines("changed", "is now") + lines("waiting", "requires a restart to become")
                return found.isEmpty ? ["nothing has changed"] : found
            }
        }
    }

    /// A value as people write it.
    private static func text(_ value: JSONValue?) -> String {
        let text: String =
            switch value {
            case .string(let text): text
            case .integer(let number): "\(number)"
            case .bool(let flag): "\(flag)"
            case .array(let elements): elements.map { self.text($0) }.joined(separator: ",")
            default: ""
            }
        return text.isEmpty ? "-" : text
    }
}
