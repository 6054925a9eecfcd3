internal import MarbleFlight

/// Reads grants as `docs/formats/access-list.md` specifies them: `sales.*,main."unit prices":reader`.
///
/// It reads bytes, because a `Character` joins a quote or a dot with a combining mark that follows it.
struct GrantText {
    private var rest: ArraySlice<UInt8>

    /// - Parameter limit: the role of a grant that specifies none, and the highest role that one may specify. Nil if each must
    ///   specify its role.
    /// - Throws: `FAILED_PRECONDITION` with the flaw.
    static func grants(_ text: some StringProtocol, limit: FlightRole?) throws(FlightError)
        -> [FlightGrant]
    {
        guard limit != .peer else { throw invalid("a peer can't be limited to schemas or tables") }
        var reader = GrantText(rest: Array(text.utf8)[...])
        var grants: [FlightGrant] = []
        repeat {
            grants.append(FlightGrant(path: try reader.path(), role: try reader.role(limit: limit)))
        } while reader.take(",")
        guard reader.rest.isEmpty else { throw reader.expected("a comma or the end") }
        return grants
    }

    private mutating func path() throws(FlightError) -> [String] {
        if take("*") {
            guard take("."), take("*") else { throw expected("*.*, which means all schemas,") }
            return []
        }
        let schema: String = try name()
        guard !schema.utf8.contains(UInt8(ascii: ".")) else {
            throw Self.invalid(
                "a schema's name can't contain a dot; quote the schema and the table separately")
        }
        guard take(".") else { throw expected(".* or a dot and a table") }
        return take("*") ? [schema] : [schema, try name()]
    }

    private mutating func role(limit: FlightRole?) throws(FlightError) -> FlightRole {
        guard take(":") else {
            guard let limit else { throw expected(":reader, :writer or :admin") }
            return limit
        }
        let word: String = self.word()
        guard let role = FlightRole(rawValue: word), role != .peer else {
            throw Self.invalid("a grant's role must be reader, writer or admin, not \"\(word)\"")
        }
        if let limit, role > limit {
            throw Self.invalid(
                "a grant has the role \(role.rawValue), which exceeds the entry's role \(limit.rawValue); raise that, and specify the lower roles in the other grants"
            )
        }
        return role
    }

    private mutating func name() throws(FlightError) -> String {
        let name: String = take("\"") ? try quoted() : word()
        guard !name.isEmpty else { throw expected("a name") }
        guard !name.unicodeScalars.contains(where: { Character($0).isNewline }) else {
            throw Self.invalid("a name in a grant can't contain a line break")
        }
        return name
    }

    /// What follows an opening quote, in which two quotes stand for one.
    private mutating func quoted() throws(FlightError) -> String {
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\""), !take("\"") {
                return String(decoding: bytes, as: UTF8.self)
            }
            bytes.append(byte)
        }
        throw expected("a closing quote")
    }

    /// ASCII letters, digits, underscores and hyphens.
    private mutating func word() -> String {
        let bytes: ArraySlice<UInt8> = rest.prefix { byte in
            switch Unicode.Scalar(byte) {
            case "a"..."z", "A"..."Z", "0"..."9", "_", "-": true
            default: false
            }
        }
        rest.removeFirst(bytes.count)
        return String(decoding: bytes, as: UTF8.self)
    }

    private mutating func take(_ symbol: Unicode.Scalar) -> Bool {
        guard rest.first == UInt8(ascii: symbol) else { return false }
        rest.removeFirst()
        return true
    }

    private func expected(_ what: String) -> FlightError {
        let place: String =
            rest.isEmpty
            ? "at their end" : "before '\(String(decoding: rest.prefix(40), as: UTF8.self))'"
        return Self.invalid(
            "the grants need \(what) \(place); write them like sales.*,main.prices:reader, and put a name in double quotes unless it has only ASCII letters, digits, _ and -"
        )
    }

    private static func invalid(_ reason: String) -> FlightError {
        FlightError(.failedPrecondition, reason)
    }
}
