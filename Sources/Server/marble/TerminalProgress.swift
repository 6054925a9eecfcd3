import Foundation

/// Says in a terminal's last line how far a command is. Where standard error is no terminal, nothing.
struct TerminalProgress {
    private let isShown = isatty(STDERR_FILENO) == 1
    private var lastTime = ContinuousClock.now

    mutating func show(_ text: @autoclosure () -> String) {
        guard isShown, ContinuousClock.now - lastTime > .milliseconds(200) else { return }
        lastTime = .now
        write(text())
    }

    /// Empties the line again.
    func end() { if isShown { write("") } }

    private func write(_ text: String) {
        FileHandle.standardError.write(Data("\r\u{1B}[K\(text)".utf8))
    }
}
