internal import MarbleConnector
internal import MarbleJSON

/// The problems in a stored status, which counts all of them but may list only some.
struct SourceProblems: Sendable {
    let listed: [ConnectorStatus.Problem]
    private var counts: [ConnectorStatus.Problem.Kind: Int] = [:]

    /// Skips what it cannot read, such as a kind of a later version, so that the source stays visible with its error.
    init(status: JSONValue) {
        listed = (status["problems"]?.arrayValue ?? []).compactMap {
            guard let kind = $0["kind"]?.stringValue.flatMap(ConnectorStatus.Problem.Kind.init),
                let message = $0["message"]?.stringValue
            else { return nil }
            return ConnectorStatus.Problem(kind, table: $0["table"]?.stringValue, message)
        }
        for problem in listed { counts[problem.kind, default: 0] += 1 }
        for (kind, count) in counts {
            guard case .integer(let total) = status["problemCounts"]?[kind.rawValue] else {
                continue
            }
            counts[kind] = max(count, Int(Int32(clamping: total)))
        }
    }

    func count(of kind: ConnectorStatus.Problem.Kind) -> Int { counts[kind] ?? 0 }

    var omittedCount: Int { counts.values.reduce(0, +) - listed.count }

    /// One line per problem; nil if there are none.
    var text: String? {
        guard !listed.isEmpty else { return nil }
        let rest = omittedCount > 0 ? ["and \(omittedCount) more in the command's log"] : []
        return (listed.map(\.line) + rest).joined(separator: "\n")
    }
}
