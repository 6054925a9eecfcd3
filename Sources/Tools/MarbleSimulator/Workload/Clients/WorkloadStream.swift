internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft
internal import NIOCore

/// A `do_put` stream, which can stay open across steps.
final class WorkloadStream: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private let context: WorkloadContext
    private let node: SimulatedCluster.Node
    private let id: Int
    private let table: String
    private let definition: ModelDefinition
    private let knownAt: RaftIndex
    private let operation: ModelBatch.Operation
    private let groupsBatches: Bool
    private let hasSession: Bool
    private var columns: [ModelColumn]
    private var draws: WorkloadDraws
    private var writer: StreamWriter?
    private var batchCount: Int = 0

    init(
        to table: String, _ definition: ModelDefinition, knownAt: RaftIndex,
        on node: SimulatedCluster.Node, _ context: WorkloadContext, _ draws: inout WorkloadDraws
    ) {
        (self.context, self.node, self.table, self.definition, self.knownAt) = (
            context, node, table, definition, knownAt
        )
        (id, groupsBatches, hasSession) = (
            context.makeID(), draws.uses(.groupCommit), draws.uses(.sessions) && draws.oneIn(2)
        )
        operation = draws.operation(on: definition)
        columns = draws.columns(of: definition, for: operation)
        self.draws = draws.fork()
        guard operation != .delete, draws.oneIn(4) else { return }
        columns += definition.columns.filter { $0.kind == .null }.map { ModelColumn($0.name) }
        if definition.addsColumns, definition.columns.count < 10 {
            columns.append(ModelColumn("x\(id)"))
        }
    }

    convenience init(
        to table: KnownTable, on node: SimulatedCluster.Node, _ context: WorkloadContext,
        _ draws: inout WorkloadDraws
    ) {
        self.init(to: table.name, table.definition, knownAt: table.index, on: node, context, &draws)
    }

    /// Sends batches without waiting for their receipts in between. Returns whether all were acknowledged.
    @discardableResult
    func send(count: Int, condition: ClaimTicket? = nil) async -> Bool {
        let requests: [BatchRequest] = (0..<count).map { _ in
            draw(sequence: hasSession ? context.makeID() : nil, condition: condition)
        }
        var start: WorkloadHistory.Start = context.start(on: node)
        let (receipts, error) = await transmit(requests)
        for (position, request) in requests.enumerated() {
            let joins: Bool = groupsBatches && position > 0
            if position < receipts.count {
                context.record(
                    request, since: start, .success(receipts[position].index),
                    rowCount: receipts[position].rowCount, joinsPrevious: joins)
                if joins, start.seenIndex == receipts[position].index {
                    context.history.count("grouped batches")
                }
                start.seenIndex = receipts[position].index
            } else if position == receipts.count || error?.leavesOutcomeUnknown != false {
                context.record(
                    request, since: start, error.map { .failure($0) }, joinsPrevious: joins)
            }
        }
        return receipts.count == count
    }

    /// Sends a batch with a sequence number that other streams use too. Only one of them may take effect.
    func send(sharedSequence sequence: Int) async {
        let request: BatchRequest = draw(sequence: sequence, condition: nil)
        let start: WorkloadHistory.Start = context.start(on: node)
        let (receipts, error) = await transmit([request])
        guard let index = receipts.first?.index else {
            context.record(request, since: start, error.map { .failure($0) })
            return
        }
        context.history.note("node \(node.id): \(request) -> index \(index)")
        if index > start.committedIndex {
            context.history.writes.append(
                .init(request: request, step: context.history.step, indexes: index...index))
        }
        context.history.observe("the receipt of \(request)", at: index...index) {
            $0.sequences[sequence] == index ? nil : "it isn't the original's"
        }
    }

    func close() { writer.take()?.cancel() }

    private func draw(sequence: Int?, condition: ClaimTicket?) -> BatchRequest {
        defer { batchCount += 1 }
        let varies: Bool = batchCount > 0 && operation == .upsert && draws.oneIn(5)
        let operation: ModelBatch.Operation = varies ? draws.operation(on: definition) : operation
        return BatchRequest(
            stream: id, number: batchCount, table: table, knownAt: knownAt,
            batch: draws.batch(operation, columns, for: definition, mayBeLarge: true),
            sequence: sequence, condition: condition)
    }

    /// Returns the receipts, and the error of the first batch that has none, if the node sent one.
    private func transmit(_ requests: [BatchRequest]) async -> ([WriteReceipt], EngineError?) {
        let first: RaftIndex = context.cluster.committedIndex + 1
        let gap: Duration = .milliseconds(draws.pick([0, 0, 1, 5]))
        // Unsafe: a simulation has one thread.
        nonisolated(unsafe) var receipts: [WriteReceipt] = []
        let answer: WorkloadContext.Answer<Void> = await node.perform(
            timeout: WorkloadContext.timeout
        ) { [self] engine in
            try Task.checkCancellation()
            let schema = ArrowSchema(
                columns.map(\.field), metadata: ["marble.group_commit": "\(groupsBatches)"])
            let writer: StreamWriter =
                writer
                ?? StreamWriter(
                    StreamRequest(table: table, schema: StreamMessage(schema: schema).header),
                    to: engine.streams)
            self.writer = writer
            for request in requests {
                // The error of a write also follows the receipts.
                try? await writer.write(request.message)
                if gap > .zero { try await engine.node.runtime.sleep(for: gap) }
            }
            for _ in requests {
                guard let receipt = try await writer.receipt() else {
                    throw EngineError(.internal, "the stream ended without a receipt")
                }
                if node.isRunning { receipts.append(receipt) }
            }
        }
        let error: EngineError? = if case .failure(let error) = answer { error } else { nil }
        if requests[0].number == 0 {
            // A refusal also ends the preparation. Each one that stays open multiplies the checker's explanations.
            let last: RaftIndex =
                receipts.isEmpty && error?.isCausedByFault != false
                ? .max : max(first, context.cluster.committedIndex)
            context.history.writes += PreparationRequest.allKinds.map {
                .init(
                    request: PreparationRequest(kind: $0, table: table, columns: columns),
                    step: context.history.step, indexes: first...last)
            }
        }
        return (receipts, error)
    }
}

extension BatchRequest {
    fileprivate var message: StreamMessage {
        var options: String = #""operation": "\#(batch.operation)""#
        if let sequence { options += #", "session": "workload", "sequence": \#(sequence)"# }
        if let condition {
            options +=
                #", "unchanged_since": \#(condition.index), "unchanged_tables": ["\#(condition.table)"]"#
        }
        return StreamMessage(
            batch: ArrowRecordBatch(batch.rows, columns: batch.columns),
            appMetadata: ByteBuffer(string: "{\(options)}"))
    }
}
