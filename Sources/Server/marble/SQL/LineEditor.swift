import Foundation
import Synchronization

/// Reads lines in a terminal. With libedit, which most systems have, they can be edited, come again with the arrow keys, and
/// names are completed; without it they are plain lines.
struct LineEditor {
    private typealias Install =
        @convention(c) (
            UnsafePointer<CChar>, @convention(c) (UnsafeMutablePointer<CChar>?) -> Void
        ) -> Void
    private typealias Call = @convention(c) () -> Void
    private typealias AddLine = @convention(c) (UnsafePointer<CChar>) -> CInt
    private typealias Complete =
        @convention(c) (UnsafePointer<CChar>, CInt) -> UnsafeMutablePointer<CChar>?

    private static let historyLineCountMax = 1000
    /// What a beginning may be completed to. libedit asks for it by a function of C.
    private static let names = Mutex<[String]>([])
    /// Those that fit the beginning that was asked for last.
    private static let found = Mutex<[String]>([])

    /// Whether Ctrl-C was pressed since somebody looked.
    private static let interruption = Atomic<Bool>(false)
    /// The line that libedit has handed over: nil in it for the end of the input.
    private static let line = Mutex<String??>(.none)

    /// libedit reads a character at a time, so that Ctrl-C is heard between two.
    private let install: Install?
    private let readCharacter: Call?
    private let remove: Call?
    private let add: AddLine?
    private let historyPath =
        (ProcessInfo.processInfo.environment["HOME"] ?? NSHomeDirectory()) + "/.marble_history"
    private let write: AddLine?

    init() {
        let library = ["libedit.so.2", "libedit.so.0", "libedit.dylib"].lazy
            .compactMap { (name: String) in dlopen(name, RTLD_NOW) }.first
        func function<Function>(_ name: String, _ type: Function.Type) -> Function? {
            library.flatMap { dlsym($0, name) }.map { unsafeBitCast($0, to: type) }
        }
        install = function("rl_callback_handler_install", Install.self)
        readCharacter = function("rl_callback_read_char", Call.self)
        remove = function("rl_callback_handler_remove", Call.self)
        add = function("add_history", AddLine.self)
        write = function("write_history", AddLine.self)
        Self.noteInterruptions()
        guard install != nil else { return }
        // Else characters beyond ASCII are lost.
        let locale = setlocale(LC_CTYPE, "").map { String(cString: $0) }
        if locale == nil || locale == "C" || locale == "POSIX" { setlocale(LC_CTYPE, "C.UTF-8") }
        let limit = function("stifle_history", (@convention(c) (CInt) -> Void).self)
        limit?(CInt(Self.historyLineCountMax))
        _ = function("read_history", AddLine.self)?(historyPath)
        let complete: Complete = { text, state in
            LineEditor.completion(of: String(cString: text), number: Int(state)).map { strdup($0) }
                ?? nil
        }
        if let library, let place = dlsym(library, "rl_completion_entry_function") {
            place.storeBytes(of: complete, as: Complete.self)
        }
    }

    private static func noteInterruptions() {
        var action = sigaction()
        action.__sigaction_handler.sa_handler = { _ in
            LineEditor.interruption.store(true, ordering: .relaxed)
        }
        sigaction(SIGINT, &action, nil)
    }

    /// Whether Ctrl-C was pressed since the last call.
    static func takeInterruption() -> Bool { interruption.exchange(false, ordering: .relaxed) }

    /// What the names that begin with a text are, one after the other; in any case.
    private static func completion(of text: String, number: Int) -> String? {
        if number == 0 {
            let beginning = text.lowercased()
            let fitting = names.withLock { $0.filter { $0.lowercased().hasPrefix(beginning) } }
            found.withLock { $0 = fitting }
        }
        return found.withLock { $0.indices.contains(number) ? $0[number] : nil }
    }

    func complete(_ names: [String]) { Self.names.withLock { $0 = names } }

    /// The next line, with its newline; nil at the end, and after Ctrl-C.
    func line(prompt: String) throws -> String? {
        guard let install, let readCharacter, let remove else {
            try StandardOutput.write(Data(prompt.utf8))
            return Swift.readLine(strippingNewline: false)
        }
        Self.line.withLock { $0 = .none }
        install(prompt) { text in
            LineEditor.line.withLock { $0 = .some(text.map { String(cString: $0) }) }
            free(text)
        }
        defer { remove() }
        while true {
            if let line = Self.line.withLock({ $0 }) { return line.map { $0 + "\n" } }
            if Self.interruption.load(ordering: .relaxed) { return nil }
            var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
            if poll(&input, 1, 100) > 0 { readCharacter() }
        }
    }

    /// Has a statement come again with the arrow keys, also the next time.
    func remember(_ statement: String) {
        let line = statement.split(whereSeparator: \.isNewline).joined(separator: " ")
        guard !line.isEmpty, let add else { return }
        _ = add(line)
        _ = write?(historyPath)
        // What people type may be nobody else's business.
        chmod(historyPath, 0o600)
    }
}
