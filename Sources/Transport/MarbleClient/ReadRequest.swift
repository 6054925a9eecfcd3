package import MarbleFlight

/// The JSON of a ticket or a flight's command.
package struct ReadRequest: Sendable {
    /// A parameter that can't be encoded is reported when the read starts.
    private let text: Result<String, FlightError>

    private init(_ members: [String: any Encodable], _ parameters: [any Encodable & Sendable]) {
        var members: [String: any Encodable] = members
        if !parameters.isEmpty { members["params"] = parameters.map(ConditionParameter.init) }
        text = Result { () throws(FlightError) in try JSONText.object(members) }
    }

    package static func table(
        _ name: String, columns: [String]? = nil, where condition: String? = nil,
        _ parameters: [any Encodable & Sendable] = [], order: MarbleOrder? = nil,
        limit: Int? = nil, consistency: MarbleConsistency = .linearizable
    ) -> ReadRequest {
        var members: [String: any Encodable] = ["table": name]
        members["columns"] = columns
        members["where"] = condition
        members["order"] = order?.rawValue
        members["limit"] = limit
        if consistency != .linearizable { members["consistency"] = consistency.rawValue }
        return ReadRequest(members, parameters)
    }

    package static func sql(
        _ statement: String, _ parameters: [any Encodable & Sendable] = [],
        transaction: String? = nil
    ) -> ReadRequest {
        var members: [String: any Encodable] = ["sql": statement]
        members["transaction"] = transaction
        return ReadRequest(members, parameters)
    }

    package static func system(_ name: String) -> ReadRequest { ReadRequest(["system": name], []) }

    package func ticket() throws(FlightError) -> FlightTicket { FlightTicket(try text.get()) }

    package func descriptor() throws(FlightError) -> FlightDescriptor { .command(try text.get()) }
}
