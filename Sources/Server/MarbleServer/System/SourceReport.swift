internal import Foundation
internal import MarbleConnector
internal import MarbleDB
internal import MarbleJSON
internal import NIOCore

/// The last status that the command of a source or sink has stored.
struct SourceReport: Sendable {
    let name: String
    let status: ConnectorStatus
    let problems: SourceProblems
    /// Whether a command that should be running has ceased to report.
    private let isSilent: Bool
    /// Nil for a command.
    private(set) var declared: ConnectorDefinition?

    private static let silenceMilliseconds: Int64 = 30_000
    /// Until the year 9000, so that clients can represent the time in any zone.
    private static let times: Range<Int64> = 0..<221_845_392_000_000
    private static let lagSecondsMax: Double = 1e10

    /// The command cannot store the states that derive from problems, because nodes of 0.4.0 ignore a status with an unknown state.
    var state: SourceState {
        if let declared {
            if declared.phase == .dropping { return .dropping }
            if declared.isPaused { return .paused }
            if declared.phase == .failed { return .failed }
            if declared.phase != .running { return declared.problem == nil ? .starting : .retrying }
            // The last report is that of an earlier process.
            if [.stopped, .failed].contains(status.state) { return isSilent ? .silent : .starting }
            // A new process stores this state until its first attempt has an outcome.
            if status.state == .retrying, status.error == nil, !isSilent { return .starting }
        }
        if isSilent { return .silent }
        guard status.state == .following else { return SourceState(status.state) }
        if problems.count(of: .rejecting) > 0 { return .rejecting }
        return problems.count(of: .stoppedTable) > 0 ? .degraded : .following
    }

    /// Nil unless the position has the name and the value of a status. Any writer can store any text there.
    init?(_ position: NamedPositions.Position, role: ConnectorRole, now: Date) {
        let (bytes, suffix): (String.UTF8View, String.UTF8View) = (
            position.name.utf8, role.statusSuffix.utf8
        )
        guard bytes.count > suffix.count, bytes.suffix(suffix.count).elementsEqual(suffix),
            let json = try? JSONValue(
                parsing: ByteBuffer(string: position.value), subject: "a status"),
            let status: ConnectorStatus = try? Self.status(in: json)
        else { return nil }
        self.status = status
        problems = SourceProblems(status: json)
        name = String(decoding: bytes.dropLast(suffix.count), as: UTF8.self)
        let age: Int64 = Int64(now.timeIntervalSince1970 * 1000) - status.reportedMilliseconds
        isSilent = age > Self.silenceMilliseconds && ![.failed, .stopped].contains(status.state)
    }

    /// The definition knows more than the last report, which may be missing.
    init(_ connector: ConnectorDefinition, reported: SourceReport?, now: Date) {
        let milliseconds = Int64(now.timeIntervalSince1970 * 1000)
        var own = reported?.status ?? ConnectorStatus(kind: connector.system, state: .stopped)
        if reported == nil { own.reportedMilliseconds = milliseconds }
        own.error = connector.problem ?? own.error
        (name, status, declared) = (connector.name, own, connector)
        problems = reported?.problems ?? SourceProblems(status: .null)
        isSilent = milliseconds - own.reportedMilliseconds > Self.silenceMilliseconds
    }

    /// The node that can run a declared connector, if the other data nodes that are up can't.
    func onlyNode(among reports: [UInt64: ConnectorNodeReport]) -> UInt64? {
        guard let declared, [.starting, .running].contains(declared.phase), reports.count > 1
        else { return nil }
        let capable = reports.filter { $0.value.obstacles[declared.workID] == nil }
        return capable.count == 1 ? capable.keys.first : nil
    }

    /// Ignores the keys that a later version may add.
    private static func status(in json: JSONValue) throws(JSONError) -> ConnectorStatus? {
        var reader: JSONObjectReader = try JSONObjectReader(json, subject: "a status")
        guard let kind: String = try reader.string("kind"),
            let state = try reader.string("state").flatMap(ConnectorStatus.State.init),
            let time: Int64 = try reader.count("reportedMilliseconds"), times.contains(time)
        else { return nil }
        var status: ConnectorStatus = ConnectorStatus(kind: kind, state: state)
        status.reportedMilliseconds = time
        status.position = try reader.string("position")
        status.error = try reader.string("error")
        status.backlog = try reader.count("backlog").map(UInt64.init)
        status.rows = UInt64(try reader.count("rows") ?? 0)
        status.rejectedRows = UInt64(try reader.count("rejectedRows") ?? 0)
        status.lagSeconds = seconds(reader.value("lagSeconds"))
        status.intervalSeconds = seconds(reader.value("intervalSeconds"))
        return status
    }

    private static func seconds(_ value: JSONValue?) -> Double? {
        let seconds: Double? =
            switch value {
            case .integer(let seconds): Double(seconds)
            case .number(let seconds): seconds
            default: nil
            }
        return seconds.map { min(max($0, 0), lagSecondsMax) }
    }
}

/// The state of a source or sink, as a node sees it.
package enum SourceState: String, CaseIterable, Sendable {
    case copying, following, retrying, failed, stopped, silent, degraded, rejecting
    /// Only a declared source or sink has these.
    case starting, paused, dropping

    fileprivate init(_ reported: ConnectorStatus.State) {
        self =
            switch reported {
            case .copying: .copying
            case .following: .following
            case .retrying: .retrying
            case .failed: .failed
            case .stopped: .stopped
            }
    }
}
