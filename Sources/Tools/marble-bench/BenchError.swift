/// Why a measurement has no result.
struct BenchError: Error, CustomStringConvertible {
    /// What is wrong, and what to do.
    let message: String
    let cause: (any Error)?

    init(_ message: String, cause: (any Error)? = nil) {
        self.message = message
        self.cause = cause
    }

    var description: String {
        cause.map { "\(message) (cause: \($0))" } ?? message
    }
}
