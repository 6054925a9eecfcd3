import Testing

@testable import MarbleConnector

struct SourceProblemTests {
    private typealias Problem = ConnectorStatus.Problem

    @Test func aProblemIsLoggedWhenItBeginsChangesAndEnds() {
        let first = Problem(.stoppedTable, table: "t", "a\nb")
        let second = Problem(.stoppedTable, table: "t", "c")
        let wait = Problem(.waiting, "d")
        #expect(ProblemLog.lines(from: [], to: [first]) == [#"stopped (table "t"): a b"#])
        #expect(ProblemLog.lines(from: [first, wait], to: [wait, first]).isEmpty)
        #expect(
            ProblemLog.lines(from: [first, wait], to: [second])
                == ["resolved: waiting", #"stopped (table "t"): c"#])
        #expect(
            ProblemLog.lines(from: [Problem(.rejecting, "a")], to: [Problem(.rejecting, "b")])
                .isEmpty)
    }

    @Test(arguments: [0, 100, 5000], ["\u{1}", "\"", "😀"])
    func thousandsOfProblemsFitInAPosition(length: Int, character: String) throws {
        let text = String(repeating: character, count: length)
        var status = ConnectorStatus(kind: "postgres", state: .retrying)
        (status.error, status.position) = (text, text)
        status.problems = Problem.Kind.allCases.flatMap {
            Array(repeating: Problem($0, table: text, text), count: 5000)
        }
        let stored = StoredStatus.of(status)
        #expect(try PositionJSON.text(of: stored).utf8.count < 64 << 10)
        #expect(
            stored.problemCounts == [
                "stopped_table": 5000, "waiting": 5000, "rejecting": 5000, "conflict": 5000,
                "inexact_sinks": 5000, "missed_deletes": 5000,
            ])
        #expect(Set(stored.problems?.map(\.kind) ?? []) == Set(Problem.Kind.allCases))
    }

    @Test func aProblemIsTheErrorUnlessTheSourceHasFailed() {
        var status = ConnectorStatus(kind: "kafka", state: .following)
        (status.error, status.problems) = ("refused", [Problem(.rejecting, "a")])
        #expect(StoredStatus.of(status).error == "rejecting: a")
        status.state = .failed
        #expect(StoredStatus.of(status).error == "refused")
    }

    @Test func aWaitCountsAsLag() {
        let progress = ConnectorProgress(name: "s", kind: "postgres") { _ in }
        progress.update { ($0.lagSeconds, $0.problems) = (0, [Problem(.waiting, "a")]) }
        #expect(progress.stored(at: .now + .seconds(90)).lagSeconds ?? 0 >= 90)
        progress.update { $0.problems = [] }
        #expect(progress.stored(at: .now + .seconds(90)).lagSeconds == 0)
    }
}
