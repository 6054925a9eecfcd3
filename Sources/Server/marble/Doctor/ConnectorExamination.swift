import MarbleConnector
import MarbleFlight
import MarbleJSON
import MarbleServer
import NIOCore

/// Reports the sources or sinks that aren't running, are far behind, or have other problems.
struct ConnectorExamination {
    let role: ConnectorRole

    private static let timeLimit: Duration = .seconds(10)
    private static let textLengthMax: Int = 500
    /// A problem's message ends with its remedy, so it is printed in full.
    private static let messageLengthMax: Int = 2000
    private static let problemsPerKindMax: Int = 10

    /// Also the name of the action, and of its list.
    private var subject: String { "\(role)s" }

    /// Queries a node, because metrics contain neither positions nor errors.
    func findings(at endpoint: String, _ configuration: FlightClientConfiguration) async
        -> [Finding]
    {
        let answer: JSONValue? = try? await NodeStatus.act(
            subject, .init(), at: endpoint, configuration, timeLimit: Self.timeLimit)
        guard let reports: [JSONValue] = answer?[subject]?.arrayValue else {
            return [
                .warning(
                    subject, "\(endpoint) didn't report the state of the \(subject)",
                    "repair any problem of nodes first; then run marble doctor again")
            ]
        }
        var found: [Finding] = reports.flatMap {
            role == .source ? findings(ofSource: $0) : findings(ofSink: $0)
        }
        found += missingFailovers(in: reports)
        guard found.isEmpty else { return found }
        let total: String = "\(reports.count) \(role)\(reports.count == 1 ? "" : "s")"
        return [.good(subject, "\(total); none is failing or far behind")]
    }

    /// One warning for each node whose loss would stop some connectors.
    private func missingFailovers(in reports: [JSONValue]) -> [Finding] {
        var names: [Int64: [String]] = [:]
        for report in reports {
            guard case .integer(let node) = report["only_node"] else { continue }
            names[node, default: []].append(name(of: report))
        }
        return names.sorted { $0.key < $1.key }.map { node, all -> Finding in
            let shown: String = all.prefix(Self.problemsPerKindMax).joined(separator: ", ")
            let restCount: Int = all.count - Self.problemsPerKindMax
            let rest: String = restCount > 0 ? " and \(restCount) more" : ""
            return .warning(
                subject,
                "only node \(node) can run \(shown)\(rest), so no other node can take over",
                "give another running data node the same secrets, connector_hosts and client libraries"
            )
        }
    }

    private func findings(ofSource source: JSONValue) -> [Finding] {
        [state(of: source), rejections(of: source)].compactMap { $0 } + problems(of: source)
    }

    /// The node has assessed the sink, because it knows the hold.
    private func findings(ofSink sink: JSONValue) -> [Finding] {
        let hasError = ["failed", "retrying", "silent"].contains(sink["state"]?.stringValue)
        // A sink's error ends with its remedy.
        let error = hasError ? text(sink["error"], lengthMax: Self.messageLengthMax) : nil
        return (sink["problems"]?.arrayValue ?? []).enumerated().map { number, problem in
            let cause = number == 0 ? error.map { "; last error: \($0)" } : nil
            return finding(
                "\(name(of: sink)) \(text(problem["message"]) ?? "")\(cause ?? "")",
                text(problem["remedy"]) ?? "", isCritical: problem["critical"] == .bool(true))
        }
    }

    private func finding(_ text: String, _ remedy: String, isCritical: Bool) -> Finding {
        isCritical ? .problem(subject, text, remedy) : .warning(subject, text, remedy)
    }

    private func state(of source: JSONValue) -> Finding? {
        let name: String = name(of: source)
        let position: String = text(source["position"]).map { " at position \($0)" } ?? ""
        let error: String = text(source["error"]).map { "; last error: \($0)" } ?? ""
        let lag: Double = source["lag_seconds"]?.numberValue ?? 0
        let risk: String =
            source["kind"]?.stringValue == "postgres"
            ? "its replication slot retains PostgreSQL's log" : "unread messages can expire"
        let state = source["state"]?.stringValue.flatMap(SourceState.init)
        if let state,
            let found = Interruption(
                state, of: role, isDeclared: source["declared"]?.booleanValue == true, risk: risk)
        {
            return finding(
                "\(name) \(found.symptom)\(position)\(state == .stopped ? "" : error)",
                found.remedy, isCritical: found.isCritical)
        }
        guard lag > ConnectorObservations.lagSecondsMax else { return nil }
        let time: String = durationText(milliseconds: Int64(min(lag, 1e12) * 1000))
        let isWaiting = !problems(.waiting, of: source).isEmpty
        return .warning(
            subject, "\(name) is \(time) behind\(position)",
            isWaiting
                ? "end the wait that is reported below"
                : "check whether backlog falls in the system flight sources; if not, check the load of the command's machine and of the cluster"
        )
    }

    private func problems(_ kind: ConnectorStatus.Problem.Kind, of source: JSONValue)
        -> [JSONValue]
    {
        (source["problems"]?.arrayValue ?? []).filter { $0["kind"]?.stringValue == kind.rawValue }
    }

    private func problems(of source: JSONValue) -> [Finding] {
        let name = name(of: source)
        let findings = ConnectorStatus.Problem.Kind.allCases.flatMap { kind in
            problems(kind, of: source).prefix(Self.problemsPerKindMax).map {
                finding(kind, $0, of: name)
            }
        }
        var rest = (source["problems"]?.arrayValue?.count ?? 0) - findings.count
        if case .integer(let count) = source["omitted_problems"] {
            rest += Int(Int32(clamping: count))
        }
        guard rest > 0 else { return findings }
        return findings + [
            .warning(
                subject, "\(name) has \(rest) more problem\(rest == 1 ? "" : "s")",
                "read the log of marble ingest, which lists all of them")
        ]
    }

    private func finding(
        _ kind: ConnectorStatus.Problem.Kind, _ problem: JSONValue, of name: String
    ) -> Finding {
        let table = text(problem["table"]).map { "table \"\($0)\"" }
        let message = text(problem["message"], lengthMax: Self.messageLengthMax) ?? ""
        switch kind {
        case .stoppedTable:
            return .problem(
                subject, "\(name) does not follow \(table ?? "a table"): \(message)",
                "apply the remedy in this message; until then, the table and its views are outdated"
            )
        case .waiting:
            return .warning(
                subject, "\(name) is waiting\(table.map { " with \($0)" } ?? ""): \(message)",
                "let the upstream's transaction finish, or end it; the source resumes automatically"
            )
        case .rejecting:
            return .problem(
                subject, "\(name) rejects nearly all messages: \(message)",
                "fix the cause, and load the rejected messages with marble ingest kafka --replay")
        case .conflict:
            return .problem(
                subject, "\(name) conflicts with another source or sink: \(message)",
                "apply the remedy in this message; until then, rows can be repeated or overwritten")
        case .missedDeletes:
            return .problem(
                subject, "\(name) may have missed deletes of \(table ?? "a table"): \(message)",
                "apply the remedy in this message; until then, the table and its views can have deleted rows"
            )
        case .inexactSinks:
            return .warning(
                subject, "\(name) reports for the sinks of \(table ?? "a table"): \(message)",
                "compare the destinations of appending sinks with PostgreSQL; this warning ends a day after the last such event"
            )
        }
    }

    private func rejections(of source: JSONValue) -> Finding? {
        guard case .integer(let count) = source["rejected_rows"], count > 0 else { return nil }
        return .warning(
            subject,
            "\(name(of: source)) has rejected \(count) message\(count == 1 ? "" : "s") since its process started",
            "read the messages and the reasons in the source's error table")
    }

    private func name(of source: JSONValue) -> String {
        "\(role) \"\(text(source[role.rawValue]) ?? "")\""
    }

    /// One line without control characters, because any writer can choose the text.
    private func text(_ value: JSONValue?, lengthMax: Int = textLengthMax) -> String? {
        guard let scalars = value?.stringValue?.unicodeScalars else { return nil }
        let shown: [Unicode.Scalar] = scalars.prefix(lengthMax).map {
            $0.properties.generalCategory == .control ? " " : $0
        }
        return String(String.UnicodeScalarView(shown)) + (shown.count < scalars.count ? "…" : "")
    }
}
