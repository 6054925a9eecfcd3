internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft

/// A table's definition, as a client has read it.
struct KnownTable {
    let outline: DatabaseState.TableOutline
    let definition: ModelDefinition
    let index: RaftIndex

    init(_ outline: DatabaseState.TableOutline, at index: RaftIndex) {
        (self.outline, definition, self.index) = (outline, ModelDefinition(outline), index)
    }

    var name: String { outline.name }
}

/// What all clients of a run share: the cluster, the definitions that they last read, and their history.
final class WorkloadContext: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    /// Nil if the client got no answer.
    typealias Answer<Value> = Result<Value, EngineError>?

    static let timeout: Duration = .seconds(2)

    let cluster: SimulatedCluster
    var history = WorkloadHistory()
    var tables: [String: KnownTable] = [:]
    var views: [MaterializedView] = []
    /// The values that the sequence has returned.
    var drawnValues: Set<Int64> = []
    /// By table: the keys that the `IdentityClient` has read, with their identities.
    var identifiedRows: [String: Set<ModelRow>] = [:]
    /// Whether a client has tried to create a materialized view. The model doesn't know which tables they protect.
    var hasHadViews: Bool = false
    /// The indexes at which the definitions were read, in order.
    var surveyIndexes: [RaftIndex] = []
    /// Whether the current step has several actions.
    var isConcurrent: Bool = false
    private var lastUnknownStep: Int?
    private var lastID: Int = 0

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    func makeID() -> Int {
        lastID += 1
        return lastID
    }

    func start(on node: SimulatedCluster.Node) -> WorkloadHistory.Start {
        WorkloadHistory.Start(
            node: node.id, committedIndex: cluster.committedIndex, seenIndex: history.seenIndex)
    }

    /// The states that a request which ends now can have seen.
    func indexes(since start: WorkloadHistory.Start) -> ClosedRange<RaftIndex> {
        start.seenIndex...max(start.seenIndex, cluster.committedIndex)
    }

    /// The condition that a table is unchanged since a recent read.
    func condition(on table: String, _ draws: inout WorkloadDraws) -> ClaimTicket {
        history.claim(
            .unchanged, on: table,
            at: draws.pick(Array(surveyIndexes.suffix(3) + surveyIndexes.suffix(1))))
    }

    /// Sends a change to the catalog service. Returns whether it was acknowledged.
    @discardableResult
    func apply(
        _ change: CatalogChange, meaning request: any ModelRequest, on node: SimulatedCluster.Node
    ) async -> Bool {
        let start: WorkloadHistory.Start = start(on: node)
        let answer: Answer<RaftIndex?> = await node.perform(timeout: Self.timeout) { engine in
            let index: RaftIndex = try await engine.catalog.apply(change).index
            return index == 0 ? nil : index
        }
        return record(request, since: start, answer)
    }

    /// Returns whether the request was acknowledged.
    ///
    /// - Parameter answer: the index of its entry, if the client learns that.
    @discardableResult
    func record(
        _ request: any ModelRequest, since start: WorkloadHistory.Start,
        _ answer: Answer<RaftIndex?>, rowCount: Int? = nil, joinsPrevious: Bool = false
    ) -> Bool {
        let first: RaftIndex = start.committedIndex + 1
        var write = WorkloadHistory.Write(
            request: request, step: history.step, indexes: first...RaftIndex.max,
            rowCount: rowCount, joinsPrevious: joinsPrevious)
        let text: String = "node \(start.node): \(request)"
        switch answer {
        case .success(let index):
            write.indexes = index.map { $0...$0 } ?? first...max(first, cluster.committedIndex)
            write.isAcknowledged = true
            history.see(write.indexes.lowerBound)
            history.note("\(text) -> index \(index.map(String.init) ?? "\(write.indexes)")")
            history.count("requests acknowledged")
        case .failure(let error) where !error.leavesOutcomeUnknown:
            history.note("\(text) -> \(error.reason) by index \(cluster.committedIndex)")
            history.count("requests refused: \(error.reason)")
            observe(error, of: request, since: start)
            return false
        case .failure, nil:
            lastUnknownStep = history.step
            history.note("\(text) -> unknown, from index \(first)")
            history.count("requests with unknown outcomes")
        }
        history.writes.append(write)
        return write.isAcknowledged
    }

    private func observe(
        _ error: EngineError, of request: any ModelRequest, since start: WorkloadHistory.Start
    ) {
        // A commit can conflict with a write that is still in flight, and may never take effect.
        let isCommit: Bool = request is CommitRequest || request is PublicationRequest
        if error.reason == .conflict, isCommit, isConcurrent || lastUnknownStep != nil { return }
        if error.reason == .objectInUse, hasHadViews,
            request is CatalogRequest || request is AlterRequest || request is PublicationRequest
        {
            return
        }
        let moment = ModelMoment(index: cluster.committedIndex, step: history.step)
        observe(error, of: request.description, since: start) { catalog in
            request.variants(in: catalog).reduce(into: request.excuses(in: catalog)) {
                reasons, variant in
                var trial: ModelCatalog = catalog
                do { _ = try variant.apply(to: &trial, at: moment) } catch {
                    reasons += (error as? ModelRefusal)?.reasons ?? []
                }
            }
        }
    }

    /// Records an error for the model to explain, unless a fault accounts for it.
    func observe(
        _ error: EngineError, of text: String, since start: WorkloadHistory.Start,
        reasons: @escaping (ModelCatalog) -> [ErrorReason]
    ) {
        guard !error.isCausedByFault else { return }
        // A node notices free space only with its next write, which other faults can delay.
        if error.reason == .diskFull, cluster.world.hasHadFullDisk { return }
        let failure: String = "\(text), which failed with \(error.reason) (\(error.message))"
        history.observe(failure, at: indexes(since: start)) { catalog in
            let allowed: [ErrorReason] = reasons(catalog)
            return allowed.contains(error.reason)
                ? nil : "expected \(allowed.isEmpty ? "success" : "\(allowed)")"
        }
    }

    /// Performs a request that changes no table. Returns nil if it fails, which only a fault or one of `reasons` may cause.
    func read<Value: Sendable>(
        _ text: String, on node: SimulatedCluster.Node,
        reasons: @escaping (ModelCatalog) -> [ErrorReason] = { _ in [] },
        _ body: @escaping @Sendable (Engine) async throws -> Value
    ) async -> Value? {
        let start: WorkloadHistory.Start = start(on: node)
        let answer: Answer<Value> = await node.perform(timeout: Self.timeout, body)
        if case .failure(let error) = answer {
            observe(error, of: "\(text) on node \(node.id)", since: start, reasons: reasons)
        }
        return try? answer?.get()
    }
}
