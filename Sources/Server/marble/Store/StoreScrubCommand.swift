import ArgumentParser
import MarbleEnvironment
import MarbleJSON

struct StoreScrubCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scrub",
        abstract: "Has a running node verify all of its files, and waits for the result.",
        discussion:
            "The node reads at the rate scrub_bytes_per_second, and starts to repair what it finds. Exits with 1 if the pass found damage or is incomplete."
    )

    @Flag(help: "Show the progress and the last result instead of starting a pass.")
    var status: Bool = false

    @OptionGroup var target: ConfigCommand.Target

    func run() async throws {
        var answer: JSONValue = try await target.act(status ? "scrub" : "start_scrub")
        while !status, answer["state"]?.stringValue == "running" {
            try await Task.sleep(for: .milliseconds(500))
            answer = try await target.act("scrub")
        }
        try target.print(answer, Self.lines)
        let isClean: Bool =
            answer["state"]?.stringValue == "idle" && answer["error"]?.stringValue == nil
            && answer["last"]?["damaged_files"]?.integerValue == 0
        guard status || isClean else { throw ExitCode.failure }
    }

    private static func lines(_ answer: JSONValue) -> [String] {
        let age: String =
            answer["age_ms"]?.integerValue.map { "the last complete pass ended \($0 / 1000) s ago" }
            ?? "no pass is complete yet"
        var lines: [String] = ["scrubbing is \(answer["state"]?.stringValue ?? "-"); \(age)"]
        for name in ["current", "last"] {
            guard let pass = answer[name], let files = pass["files"]?.integerValue,
                let bytes = pass["bytes"]?.integerValue,
                let damaged = pass["damaged_files"]?.integerValue
            else { continue }
            lines.append(
                "\(name) pass: files \(files), size \(byteText(bytes)), damaged \(damaged)")
            lines += (pass["damage"]?.arrayValue ?? []).compactMap(\.stringValue).map { "  " + $0 }
        }
        if let error = answer["error"]?.stringValue { lines.append("incomplete: " + error) }
        return lines
    }
}
