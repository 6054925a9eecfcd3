/// How messages name the input and the options: a command has files and flags, and a request has a body and parameters.
enum Wording {
    /// Only a server reads with limited resources.
    private static var isRequest: Bool { ReadingResources.current != nil }

    static var input: String { isRequest ? "the body" : "the file" }

    /// - Parameter name: the command's option, without its leading hyphens.
    static func option(_ name: String) -> String {
        isRequest ? "the parameter \(name.replacing("-", with: "_"))" : "--\(name)"
    }

    static func option(_ name: String, _ value: String) -> String {
        isRequest ? "\(option(name))=\(value)" : "--\(name) '\(value)'"
    }

    /// The settings can contain single quotes, so a shell needs double quotes around them.
    static func csv(_ settings: String) -> String {
        isRequest ? option("csv", settings) : "--csv \"\(settings)\""
    }
}
