internal import Logging

/// Keeps each log event on one line, so that a client's text can't forge another line or control a terminal.
enum LogText {
    static func escaped(_ event: LogEvent) -> LogEvent {
        var event = event
        event.message = "\(escaped(event.message.description))"
        event.metadata = event.metadata?.mapValues(escaped(value:))
        return event
    }

    /// A value that needs no escapes keeps its structure for a program's own log handler.
    static func escaped(value: Logger.Metadata.Value) -> Logger.Metadata.Value {
        let text: String = value.description
        return text.unicodeScalars.contains(where: needsEscape) ? .string(escaped(text)) : value
    }

    /// Replaces control characters and line separators by escape sequences, such as `\n`.
    static func escaped(_ text: String) -> String {
        guard text.unicodeScalars.contains(where: needsEscape) else { return text }
        return text.unicodeScalars.map { needsEscape($0) ? $0.escaped(asASCII: true) : String($0) }
            .joined()
    }

    private static func needsEscape(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case ..<0x20, 0x7F...0x9F, 0x2028, 0x2029: true
        default: false
        }
    }
}
