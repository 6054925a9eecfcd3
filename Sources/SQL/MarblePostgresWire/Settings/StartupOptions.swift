internal import MarblePostgresValues

/// Reads the startup parameter `options`, which has the form of a command line: `-c name=value --name=value`.
enum StartupOptions {
    static func settings(in options: String) throws(WireError) -> [(name: String, value: String)] {
        var words = words(in: options)[...]
        var settings: [(name: String, value: String)] = []
        while let word = words.popFirst() {
            let assignment = word == "-c" ? words.popFirst() ?? "" : String(word.dropFirst(2))
            let parts = assignment.split(
                separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard word.hasPrefix("-c") || word.hasPrefix("--"), parts.count == 2 else {
                throw WireError(
                    .syntaxError, "invalid argument \"\(word)\" in options; use -c name=value")
            }
            settings.append((String(parts[0].map { $0 == "-" ? "_" : $0 }), String(parts[1])))
        }
        return settings
    }

    /// A backslash escapes the next character.
    private static func words(in options: String) -> [String] {
        var (words, rest) = ([""], options[...])
        while let character = rest.popFirst() {
            if character.isWhitespace {
                words.append("")
            } else if let literal = character == "\\" ? rest.popFirst() : character {
                words[words.count - 1].append(literal)
            }
        }
        return words.filter { !$0.isEmpty }
    }
}
