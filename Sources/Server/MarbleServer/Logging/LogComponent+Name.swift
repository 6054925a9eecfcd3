internal import Logging

extension LogComponent {
    /// - Parameter setting: where the name stands, for the message.
    init(name: String, of setting: String) throws(ServerError) {
        guard let component = LogComponent(rawValue: name) else {
            let known = LogComponent.allCases.map(\.rawValue).joined(separator: ", ")
            throw ServerError(
                .configuration,
                "\(setting): there is no component \"\(name)\"; the components are \(known)")
        }
        self = component
    }

    /// Reads levels that are written as `component=level`.
    /// - Parameter setting: where they stand, for the message.
    static func levels(
        _ texts: [String], of setting: String
    ) throws(ServerError) -> [LogComponent: Logger.Level] {
        var levels: [LogComponent: Logger.Level] = [:]
        for text in texts {
            let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = parts.first, let level = parts.last, parts.count == 2 else {
                throw ServerError(
                    .configuration,
                    "\(setting) has \"\(text)\", which isn't component=level, such as raft=debug")
            }
            levels[try LogComponent(name: String(name), of: setting)] =
                try Logger.Level(word: String(level), of: setting)
        }
        return levels
    }
}

extension CaseIterable where Self: RawRepresentable<String> {
    /// The case that `word` names in the value of `setting`.
    init(word: String, of setting: String) throws(ServerError) {
        guard let choice = Self(rawValue: word) else {
            let known: String = Self.allCases.map(\.rawValue).joined(separator: ", ")
            throw ServerError(.configuration, "\(setting) must be one of \(known), not \"\(word)\"")
        }
        self = choice
    }
}
