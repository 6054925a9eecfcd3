/// Fits a status into a named position, whose limit is 64 KiB.
enum StoredStatus {
    private static let textLengthMax: Int = 2000
    private static let nameLengthMax: Int = 300
    /// Far below the limit, because every report is a log entry.
    private static let problemByteCountMax: Int = 8 << 10
    /// The JSON around a problem's texts.
    private static let problemOverheadByteCount: Int = 50

    static func of(_ current: ConnectorStatus) -> ConnectorStatus {
        var status = current
        let problems = current.problems ?? []
        status.problems = problems.isEmpty ? nil : listed(problems)
        status.problemCounts =
            problems.isEmpty
            ? nil : Dictionary(problems.map { ($0.kind.rawValue, 1) }, uniquingKeysWith: +)
        // Nodes of 0.4.0, and programs that were written for them, see only the error.
        if let first = status.problems?.first, ![.retrying, .failed].contains(status.state) {
            status.error = first.line
        }
        status.error = status.error.map { shortened($0, to: textLengthMax) }
        status.position = status.position.map { shortened($0, to: textLengthMax) }
        return status
    }

    /// The first problem of each kind, and as many others as fit.
    private static func listed(_ problems: [ConnectorStatus.Problem]) -> [ConnectorStatus.Problem] {
        var (listed, byteCount): ([ConnectorStatus.Problem], Int) = ([], 0)
        for kind in ConnectorStatus.Problem.Kind.allCases {
            for problem in problems where problem.kind == kind {
                let table = problem.table.map { shortened(oneLine($0), to: nameLengthMax) }
                let message = shortened(oneLine(problem.message), to: textLengthMax)
                byteCount +=
                    (table?.utf8.count ?? 0) + message.utf8.count + problemOverheadByteCount
                if byteCount > problemByteCountMax, listed.last?.kind == kind { break }
                listed.append(ConnectorStatus.Problem(kind, table: table, message))
            }
        }
        return listed
    }

    private static func shortened(_ text: String, to length: Int) -> String {
        let scalars = text.unicodeScalars
        // Characters of four bytes would exceed the position's limit.
        let limit =
            text.utf8.count > 3 * length && scalars.contains { $0.value > 0xFFFF }
            ? length * 3 / 4 : length
        return scalars.count <= limit ? text : String(scalars.prefix(limit - 1)) + "…"
    }
}

/// Replaces control characters, because a problem can quote the upstream's names and values.
func oneLine(_ text: String) -> String {
    String(
        String.UnicodeScalarView(
            text.unicodeScalars.map { $0.properties.generalCategory == .control ? " " : $0 }))
}
