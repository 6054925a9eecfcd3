internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery

/// The units in which a client is asked for timestamps and times.
///
/// Arrow's JDBC driver writes a count of milliseconds into a parameter of any unit, so every other unit changes its values.
enum ParameterTimeUnits {
    case milliseconds
    /// For a Java client that may be that driver, which identifies itself only from version 19 on.
    case inferred
    /// A coarser column can be compared with a finer value.
    case atLeastMicroseconds

    init(_ context: FlightCallContext) {
        let agent: String = context.metadata.first("user-agent") ?? ""
        self =
            if agent.contains("JDBC Flight SQL Driver") {
                .milliseconds
            } else if agent.contains("grpc-java") { .inferred } else { .atLeastMicroseconds }
    }

    func applied(to parameters: ArrowSchema) -> ArrowSchema {
        ArrowSchema(
            parameters.fields.map { parameter in
                parameter.transformed { field in
                    switch (self, field.type) {
                    case (.milliseconds, .timestamp(_, let zone)):
                        field.type = .timestamp(.millisecond, timezone: zone)
                    case (.milliseconds, .time64): field.type = .time32(.millisecond)
                    case (.atLeastMicroseconds, .timestamp(let unit, let zone))
                    where unit != .nanosecond:
                        field.type = .timestamp(.microsecond, timezone: zone)
                    default: break
                    }
                }
            })
    }
}
