package import MarbleProtobuf

/// Reads the fields of a message in a buffer; fails as calls do.
package typealias ProtobufReader = ProtobufMessageReader<FlightError>
/// Reads the fields of a message in memory; fails as calls do.
typealias FieldReader = ProtobufFieldReader<FlightError>

extension FlightError: ProtobufFailure {
    /// A message from the peer that isn't what its method's protobuf type says.
    package static func malformed(_ type: StaticString, _ reason: String) -> FlightError {
        FlightError(.invalidArgument, "malformed \(type) message: \(reason)")
    }
}
