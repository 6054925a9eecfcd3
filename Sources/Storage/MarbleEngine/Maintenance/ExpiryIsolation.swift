internal import Logging
internal import MarbleDB
internal import MarbleRaft

/// Records in the holds of sinks whether their views have received an expiry apart from the writes that it could hide.
struct ExpiryIsolation: Sendable {
    let table: String
    let pipeline: CommitPipeline
    /// A pause of writes proves nothing in another term.
    let term: RaftTerm

    func record(_ phase: HoldCommand.ExpiryPhase, in holds: [ChangeHold]) async throws {
        let node = pipeline.node
        for hold in holds where phase == .netted && !hold.hasNettedExpiry(at: node.runtime.wallTime)
        {
            node.logger.warning(
                "a sink may miss new rows that equal expired ones; add the retention column or the primary key to its view",
                metadata: ["sink": "\(hold.name)", "view": "\(hold.table)", "table": "\(table)"])
        }
        guard node.database.membersHave(.checkedExpiry) else { return }
        for hold in holds {
            let command = try node.database.commands.holdCommand(
                HoldCommand(name: hold.name, .noteExpiry(id: hold.id, table: table, phase)))
            try await Proposer(pipeline, term: term).commit(Proposal([command]))
        }
    }
}
