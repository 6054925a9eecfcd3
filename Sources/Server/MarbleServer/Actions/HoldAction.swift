internal import Foundation
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleJSON
internal import MarbleReplication
internal import MarbleSQLService
internal import NIOCore

/// Reads, creates, advances and removes the hold of a sink. It runs on the leader.
struct HoldAction: Sendable {
    let engine: Engine

    /// `hold_changes`: see its declaration.
    func perform(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let (name, step) = try Self.request(&reader)
        let earlier = engine.node.database.catalog.hold(named: name)
        let hold: ChangeHold?
        if let step, !isRedundant(step, for: name) {
            hold = try await engine.catalog.applyHere(HoldCommand(name: name, step))
        } else {
            try await engine.node.barrier.linearize()
            hold = engine.node.database.catalog.hold(named: name)
        }
        return JSONWriter.object { writer in
            guard let hold else { return }
            writer.member("id", hold.id)
            writer.member("table", hold.table)
            writer.member("delivered", hold.delivered)
            writer.member("offered", hold.offered)
            if let appends = hold.appends { writer.member("appends", appends) }
            // The call that confirms a delivery must still report the expiry that it passes.
            let isNew = hold.hasNettedExpiry(since: earlier ?? hold)
            if isNew { writer.member("warning_is_new", true) }
            if isNew || hold.hasNettedExpiry(at: .now) {
                writer.member(
                    "warning",
                    "the sink \(ChangeHold.nettedExpirySymptom); \(ChangeHold.nettedExpiryRemedy)")
            }
            // A sink advances its hold at each commit, which must stay cheap.
            if case .advance? = step { return }
            let expected = ViewForecast.changes(of: hold.table, in: engine.node.database.catalog)
            if expected.updates { writer.member("updates", true) }
            if expected.deletes { writer.member("deletes", true) }
            if hasUncheckedAging(hold.table) { writer.member("unchecked_aging", true) }
        }
    }

    private func hasUncheckedAging(_ table: String) -> Bool {
        let catalog = engine.node.database.catalog
        guard let view = catalog.views.owner(of: table) else { return false }
        return catalog.views.withUpstream([view]).contains {
            AgingAnalysis.aging(of: $0, in: catalog)?.isChecked == false
        }
    }

    /// Only the sink of a view, or of a table with retention, needs a declaration.
    private func isRedundant(_ step: HoldCommand.Step, for name: String) -> Bool {
        let catalog = engine.node.database.catalog
        guard case .declare(let id, _) = step, let hold = catalog.hold(named: name), hold.id == id
        else { return false }
        return catalog.views.owner(of: hold.table) == nil && hold.appends == nil
            && !catalog.hasRetention(table: hold.table)
    }

    /// Throws while the leader may be of a release that doesn't know the action.
    func checkForwarded() throws {
        guard !engine.node.database.membersHave(.changeHolds) else { return }
        throw DatabaseError(
            .failedPrecondition, "a sink needs all nodes to run this version; upgrade the others",
            reason: .upgradeRequired)
    }

    /// Whether a request only reads or advances a hold.
    static func isRoutine(_ body: ByteBuffer) -> Bool {
        guard var reader = try? JSONObjectReader(text: body, subject: "the body of hold_changes"),
            let request = try? request(&reader)
        else { return false }
        return if case .advance? = request.step { true } else { request.step == nil }
    }

    /// A request without a step reads the hold.
    static func request(_ reader: inout JSONObjectReader) throws -> (
        name: String, step: HoldCommand.Step?
    ) {
        let name = try reader.requiredString("name")
        let step: HoldCommand.Step? =
            if try reader.bool("remove") == true {
                .remove
            } else if let id = try reader.string("id") {
                if let appends = try reader.bool("appends") {
                    .declare(id: id, appends: appends)
                } else {
                    try .advance(
                        id: id, delivered: UInt64(reader.count("delivered") ?? 0),
                        offered: UInt64(reader.count("offered") ?? 0))
                }
            } else {
                try reader.string("table").map {
                    .create(id: UUID().uuidString.lowercased(), table: $0)
                }
            }
        try reader.finish()
        return (name, step)
    }
}
