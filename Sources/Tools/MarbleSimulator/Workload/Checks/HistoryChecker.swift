internal import MarbleDB
internal import MarbleRaft

/// Searches for an assignment of requests to log entries under which the model explains all that the clients saw.
///
/// A receipt fixes the entry of most requests. Commits have no index, and a request with an unknown outcome can take effect at any
/// later entry, or never. The checker walks the log once, and keeps every explanation that nothing has contradicted yet.
struct HistoryChecker {
    enum Verdict {
        case explained
        /// There were too many explanations to follow.
        case undecided
        case contradicted(step: Int, detail: String)
    }

    private struct Explanation: Equatable {
        /// The positions of the writes that have taken effect, and of the observations that are explained, until their last index.
        var writes: Set<Int> = []
        var observations: Set<Int> = []
        var catalog = ModelCatalog()
    }

    private static let explanationCountMax: Int = 256
    /// For one index. The combinations grow exponentially with the batches of a group.
    private static let attemptCountMax: Int = 20_000

    private let history: WorkloadHistory
    private let log: WorkloadLog
    /// Why explanations were discarded at the current index.
    private var objections: [(step: Int, text: String)] = []
    private var attemptCount: Int = 0

    init(_ history: WorkloadHistory, log: WorkloadLog) { (self.history, self.log) = (history, log) }

    mutating func check() -> Verdict {
        var explanations: [Explanation] = [Explanation()]
        let lastIndex: RaftIndex = history.observations.reduce(log.appliedIndex) {
            max($0, $1.indexes.upperBound)
        }
        for index in 0...lastIndex {
            (objections, attemptCount) = ([], 0)
            let writes: [Int] = history.writes.indices.filter {
                history.writes[$0].indexes.contains(index)
            }
            let observations: [Int] = history.observations.indices.filter {
                history.observations[$0].indexes.contains(index)
            }
            for earlier in exchange(&explanations, with: []) {
                for var next in successors(of: earlier, at: index, writes: writes) {
                    if settle(&next, at: index, writes: writes, observations: observations),
                        !explanations.contains(next)
                    {
                        explanations.append(next)
                    }
                    guard explanations.count <= Self.explanationCountMax else { return .undecided }
                }
            }
            guard attemptCount < Self.attemptCountMax else { return .undecided }
            guard explanations.isEmpty else { continue }
            return .contradicted(
                step: objections.map(\.step).max() ?? history.step,
                detail: "at index \(index): "
                    + objections.suffix(3).map(\.text).joined(separator: "; "))
        }
        return .explained
    }

    private mutating func successors(
        of explanation: Explanation, at index: RaftIndex, writes: [Int]
    ) -> [Explanation] {
        // A session's duplicate has the receipt of the original.
        guard let entry = log.entries[index], !entry.isIncomplete, let receipt = entry.receipt,
            receipt.index == index
        else { return [explanation] }
        var touched: Explanation = explanation
        for name in explanation.catalog.tables.keys {
            touched.catalog.tables[name]?.touchedAt = index
        }
        // A rename begins with an empty upsert.
        if entry.kind == .upsert, receipt.rowCount == 0 { return [touched] }
        let origin = WorkloadLog.Origin(entry.kind)
        switch origin {
        case .upkeep: return [explanation]
        case .layout: return [touched]
        case .expiry:
            return [touched]
                + touched.catalog.tables.keys.sorted().map { name in
                    var expired: Explanation = touched
                    expired.catalog.tables[name]?.expire()
                    return expired
                }
        case .request, .preparation:
            var results: [Explanation] = origin == .preparation ? [explanation] : []
            for write in writes {
                results += applying(
                    write, to: explanation, as: entry, at: index, rowCount: receipt.rowCount)
            }
            if results.isEmpty {
                objections.append(
                    (
                        entry.step,
                        "no request explains the \(entry.kind) of \(receipt.rowCount) rows"
                    ))
            }
            return results
        }
    }

    /// - Parameter rowCount: what this write and those that join it have to account for.
    private mutating func applying(
        _ position: Int, to explanation: Explanation, as entry: WorkloadLog.Entry,
        at index: RaftIndex, rowCount: Int
    ) -> [Explanation] {
        let write: WorkloadHistory.Write = history.writes[position]
        guard write.request.kinds.contains(entry.kind), write.indexes.contains(index),
            !explanation.writes.contains(position)
        else { return [] }
        var results: [Explanation] = []
        for request in write.request.variants(in: explanation.catalog) {
            var previous: Explanation?
            for step in write.step...max(write.step, entry.step)
            where attemptCount < Self.attemptCountMax {
                attemptCount += 1
                var next: Explanation = explanation
                next.writes.insert(position)
                do {
                    let count: Int =
                        try request.apply(
                            to: &next.catalog, at: ModelMoment(index: index, step: step))
                        ?? rowCount
                    // The step matters only for some defaults.
                    guard exchange(&previous, with: next) != next else { continue }
                    if count == rowCount, count == write.rowCount ?? count {
                        results.append(next)
                    } else if count < rowCount, count == write.rowCount ?? count,
                        history.writes.dropFirst(position + 1).first?.joinsPrevious == true
                    {
                        results += applying(
                            position + 1, to: next, as: entry, at: index, rowCount: rowCount - count
                        )
                    } else if write.isAcknowledged {
                        objections.append((write.step, "\(request) should count \(count) rows"))
                    }
                } catch {
                    if write.isAcknowledged {
                        objections.append(
                            (write.step, "\(request) was accepted, but the model has \(error)"))
                    }
                }
            }
        }
        return results
    }

    /// Tests what the clients saw at an index. Returns false if something that can't be later remains unexplained.
    private mutating func settle(
        _ explanation: inout Explanation, at index: RaftIndex, writes: [Int], observations: [Int]
    ) -> Bool {
        for position in writes where history.writes[position].indexes.upperBound == index {
            let write: WorkloadHistory.Write = history.writes[position]
            guard explanation.writes.remove(position) == nil, write.isAcknowledged else { continue }
            objections.insert(
                (write.step, "\(write.request) was acknowledged, but has no entry"), at: 0)
            return false
        }
        for (ticket, claim) in history.claims where ticket.index == index {
            explanation.catalog.tables[ticket.table]?.claims[ticket.id] = claim
        }
        for position in observations {
            let observation: WorkloadHistory.Observation = history.observations[position]
            let mismatch: String? =
                explanation.observations.remove(position) == nil
                ? observation.mismatch(explanation.catalog) : nil
            if index < observation.indexes.upperBound {
                if mismatch == nil { explanation.observations.insert(position) }
            } else if let mismatch {
                objections.append((observation.step, "\(observation.text): \(mismatch)"))
                return false
            }
        }
        return true
    }
}
