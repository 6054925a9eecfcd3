import Foundation
import MarbleCluster

/// Replaces the process with a new run of the same command, whose start repairs the data directory.
///
/// The process keeps its ID and its standard streams, so no supervisor is needed. All memory is allocated in advance,
/// because a signal handler restarts too.
struct ProcessRestart {
    private typealias Strings = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>

    /// Set once, before the node starts.
    private nonisolated(unsafe) static var prepared: ProcessRestart?

    /// Counts the consecutive runs that ended within `shortRun`. After `shortRunCountMax`, restarts evidently don't help.
    private static let countVariable: String = "_MARBLE_RESTARTS"
    private static let shortRun: Duration = .seconds(10)
    private static let shortRunCountMax: Int = 10
    /// The first variable of the next run's environment.
    private static let settingsVariable: String = "_MARBLE_CHANGED_SETTINGS"
    /// The system assigns the lowest free descriptor, so none is expected after so many free ones.
    private static let descriptorGapMax: Int32 = 1 << 16

    private let program: UnsafeMutablePointer<CChar>
    private let markPath: UnsafeMutablePointer<CChar>
    private let identityPath: UnsafeMutablePointer<CChar>
    private let arguments: Strings
    private let environment: Strings
    /// Nil at the limit.
    private let environmentAfterShortRun: Strings?
    private let shortRunEnd: ContinuousClock.Instant

    /// Also handles SIGBUS, which a truncated or unreadable page of a mapped file raises.
    static func prepare(program: String, dataDirectory: String) {
        // The SQL process of the previous run is still a child.
        while waitpid(-1, nil, WNOHANG) > 0 {}
        var variables: [String: String] = ProcessInfo.processInfo.environment
        let count: Int = variables.removeValue(forKey: countVariable).flatMap { Int($0) } ?? 0
        variables[settingsVariable] = nil
        let environment: [String] = ["\(settingsVariable)="] + variables.map { "\($0)=\($1)" }
        prepared = ProcessRestart(
            program: strdup(program), markPath: strdup(StateFileRepair.markPath(in: dataDirectory)),
            identityPath: strdup("\(dataDirectory)/\(NodeIdentity.fileName)"),
            arguments: strings(CommandLine.arguments), environment: strings(environment),
            environmentAfterShortRun: count < shortRunCountMax
                ? strings(environment + ["\(countVariable)=\(count + 1)"]) : nil,
            shortRunEnd: .now + shortRun)
        signal(SIGBUS) { _ in ProcessRestart.handleUnreadablePage() }
    }

    /// What the previous run has passed to `keep`.
    static var keptSettings: String { ProcessInfo.processInfo.environment[settingsVariable] ?? "" }

    /// Passes the settings that were changed at run time to the next run, because the operator doesn't expect a restart.
    static func keep(settings: String) {
        guard let prepared else { return }
        // The former text isn't freed, because the signal handler may be reading it.
        let variable: UnsafeMutablePointer<CChar>? = strdup("\(settingsVariable)=\(settings)")
        prepared.environment[0] = variable
        prepared.environmentAfterShortRun?[0] = variable
    }

    /// Returns only if the process can't be restarted.
    static func run() {
        guard let prepared,
            let environment = ContinuousClock.now < prepared.shortRunEnd
                ? prepared.environmentAfterShortRun : prepared.environment
        else { return }
        // If the directory was removed or unmounted, the same command could bootstrap a second cluster.
        guard access(prepared.identityPath, F_OK) == 0 else { return }
        var (descriptor, lastOpen): (Int32, Int32) = (STDERR_FILENO + 1, STDERR_FILENO)
        while descriptor - lastOpen < descriptorGapMax {
            if fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 { lastOpen = descriptor }
            descriptor += 1
        }
        // Ignored and blocked signals would stay so.
        signal(SIGTERM, SIG_DFL)
        signal(SIGINT, SIG_DFL)
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
        execve(prepared.program, prepared.arguments, environment)
    }

    private static func handleUnreadablePage() {
        report("marble: error: a table file is truncated or unreadable; restarting to repair it\n")
        if let prepared { close(open(prepared.markPath, O_WRONLY | O_CREAT, 0o600)) }
        run()
        report("marble: error: restarting has not helped; replace the node and its disk\n")
        _exit(1)
    }

    private static func report(_ message: StaticString) {
        _ = write(STDERR_FILENO, message.utf8Start, message.utf8CodeUnitCount)
    }

    private static func strings(_ values: [String]) -> Strings {
        let strings = Strings.allocate(capacity: values.count + 1)
        strings.initialize(repeating: nil, count: values.count + 1)
        for (position, value) in values.enumerated() { strings[position] = strdup(value) }
        return strings
    }
}
