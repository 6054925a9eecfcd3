import Testing

/// The leader's validation of commits, against a model.
@Suite struct WriteGateModelTests {
    @Test(arguments: 1...12 as ClosedRange<UInt64>)
    func `commits are serializable, and refused only for a reason`(seed: UInt64) throws {
        let counts = try WriteGateModel(seed: seed).run(stepCount: 1500)
        #expect(counts.commits > 20 && counts.conflicts > 0 && counts.waits > 0)
        #expect(counts.heldWrites > 0)
    }

    @Test(arguments: WriteGateModel.PlantedBug.allCases)
    func `a planted bug is found`(bug: WriteGateModel.PlantedBug) {
        let error = #expect(throws: WriteGateModel.Violation.self) {
            for seed: UInt64 in 1...10 {
                _ = try WriteGateModel(seed: seed, plantedBug: bug).run(stepCount: 1500)
            }
        }
        #expect(error?.description.hasPrefix("a commit read") == true)
    }
}
