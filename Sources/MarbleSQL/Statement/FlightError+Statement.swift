internal import MarbleFlight

extension FlightError {
    /// Refuses a statement or clause by its name.
    static func unsupported(_ what: String, _ remedy: String) -> FlightError {
        FlightError(.unimplemented, "\(what) isn't supported; \(remedy)")
    }

    static func syntax(_ message: String) -> FlightError {
        FlightError(.invalidArgument, message, reason: .syntaxError)
    }
}
