import Testing

@testable import MarblePostgres

struct SchemaDecisionTests {
    private func positions(_ candidates: [StreamLayout.Candidate], _ types: [UInt32]) -> [Int?]? {
        StreamLayout(candidates: candidates).positions(
            of: types.map { .init(name: "any", type: $0, modifier: -1, isIdentity: false) })
    }

    @Test func changesBetweenTwoDefinitionsNeedExactlyOneInterpretation() {
        let kept = StreamLayout.Candidate(types: [23], position: 0)
        let dropped = StreamLayout.Candidate(types: [25])
        let added = StreamLayout.Candidate(types: [25], position: 1, isAdded: true)
        #expect(positions([dropped, dropped, kept], [25, 23]) == [nil, 0])
        #expect(positions([kept, added], [23]) == [0])
        #expect(positions([kept, dropped, added], [23, 25, 25]) == [0, nil, 1])
        #expect(positions([kept, dropped, added], [23, 25]) == nil)
        #expect(positions([kept, added], [25]) == nil)
    }

    @Test func visibilitySurvivesTheWraparoundOfTransactionIDs() throws {
        let visible = try Visibility("4294967290:4294967301:4294967290,4294967299")
        #expect(
            [4_294_967_289, 4_294_967_290, 3, 4, 5].filter(visible.contains) == [4_294_967_289, 4])
    }

    @Test func aSourceResumesOnlyInAHistoryThatHasItsChanges() {
        let history = TimelineHistory(number: 4, file: "1\t0/10\tno target\n\n2\t0/20\tno target\n")
        func resumption(_ number: UInt32, from start: UInt64, changed: UInt64, at lsn: UInt64)
            -> UInt64?
        {
            var checkpoint = Checkpoint(upstream: "", publication: "", slot: "", lsn: LSN(lsn))
            checkpoint.timeline = Timeline(number: number, start: LSN(start))
            checkpoint.lastChange = LSN(changed)
            return history.resumption(of: checkpoint)?.offset
        }
        #expect(resumption(4, from: 32, changed: 40, at: 50) == 50)
        #expect(resumption(1, from: 0, changed: 8, at: 9) == 9)
        #expect(resumption(2, from: 16, changed: 32, at: 40) == 32)
        #expect(resumption(2, from: 16, changed: 33, at: 40) == nil)
        #expect(resumption(3, from: 16, changed: 20, at: 20) == nil)
        #expect(resumption(4, from: 30, changed: 40, at: 50) == nil)
    }
}
