internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// A `do_put` stream to a partitioned table, on the node that the client has called: answers each batch with a PutResult when it
/// is committed, and reads no faster than that.
final class PartitionedPut: BatchSink, @unchecked Sendable {
    // Sendable because the splitter's thread carries it; the state is only touched on the stream's event loop.

    private let stream: FlightStream
    private let budget: WriteBudget
    private let splitter: StreamSplitter
    private let raft: RaftServer
    private var window = PutWindow(now: .now())
    /// Nil once the stream has ended.
    private var committer: StreamCommitter?
    /// Takes over a forwarded stream that this node can't continue. No batch after the last answered one has had an effect.
    private let handOver: ((FlightError) -> Void)?
    /// The batch whose PutResult comes next.
    private var nextResult: UInt64
    /// Ends the stream once the batches before it are answered.
    private var failure: FlightError?
    private var hasInputEnded = false
    private var inputRefusal: FlightError?
    /// `StreamDivider.Group.rowCounts` of the writes that haven't been answered.
    private var groups = CircularBuffer<[Int]>()
    /// Whether batches should wait for others while earlier ones are in flight.
    private var isGrouping = false
    /// What it has added to the node's budget, and to the memory for large messages.
    private var budgetedByteCount = 0
    private var keptByteCount = 0
    /// Whether it has paused reading from the client.
    private(set) var isPaused = false

    /// - Parameters:
    ///   - firstBatch: the client's number of the first batch.
    ///   - seed: selects the shard of a table without a key.
    init(
        stream: FlightStream, writer: TableWriter, raft: RaftServer, writes: WriteService,
        firstBatch: UInt64, seed: UInt64, handOver: ((FlightError) -> Void)?
    ) {
        self.stream = stream
        self.raft = raft
        self.handOver = handOver
        budget = writes.budget
        nextResult = firstBatch
        splitter = StreamSplitter(writer: writer, seed: seed, eventLoop: stream.eventLoop)
        committer = StreamCommitter(
            raft: raft, router: writes.shards, eventLoop: stream.eventLoop,
            redivide: { try writer.redivide($0, seed: seed) }, report: { self.answer($0, then: $1) }
        )
    }

    func received(_ messages: inout [FlightData]) {
        guard failure == nil, committer != nil else { return }
        splitter.append(messages)
        if splitter.byteCount > LargePut.byteCountMin, keptByteCount == 0 {
            if stream.keepMemory(splitter.byteCount) {
                keptByteCount = splitter.byteCount
            } else {
                failure = LargePut.noMemory
            }
        }
        proceed()
    }

    func inputEnded(refusal: FlightError? = nil) {
        (hasInputEnded, inputRefusal) = (true, refusal)
        proceed()
    }

    /// Takes no more batches, and ends with the error once those that were taken are answered.
    func end(_ error: FlightError) {
        guard !hasInputEnded else { return }
        failure = failure ?? error
        proceed()
    }

    func closed() {
        committer.take()?.stop()
        account(for: 0)
    }

    private func take(_ output: StreamSplitter.Output) {
        guard failure == nil else { return }
        failure = output.failure
        isGrouping = output.isGrouping
        groups.append(contentsOf: output.groups.map(\.rowCounts))
        committer?.append(output.groups.map(\.write))
    }

    private func answer(_ receipts: [WriteReceipt], then error: FlightError?) {
        var text = ByteBuffer()
        for var receipt in receipts {
            let rowCounts: [Int] = groups.removeFirst()
            for batch in 0..<max(rowCounts.count, 1) {
                if !rowCounts.isEmpty { receipt.rowCount = rowCounts[batch] }
                text.clear()
                receipt.writePutResult(into: &text)
                stream.sendPutResult(appMetadata: text)
                nextResult += 1
            }
        }
        if let error { return finish(error) }
        if stream.pendingByteCount > LeaderPut.unreadResultByteCountMax {
            failure = failure ?? LeaderPut.unreadResults
        }
        proceed()
    }

    /// Splits what has arrived, and ends the stream, or pauses or resumes reading.
    private func proceed() {
        guard let committer else { return }
        // One group is parked while another is committed, and the next one gathers.
        while failure == nil,
            !isGrouping || committer.count < 2 || splitter.hasFullStep || hasInputEnded || isPaused,
            let output = splitter.splitNext(completion: { output in
                self.take(output)
                self.proceed()
            })
        {
            take(output)
        }
        if committer.count == 0, failure != nil || hasInputEnded && splitter.isIdle {
            return finish(failure ?? inputRefusal)
        }
        let byteCount = splitter.byteCount + committer.byteCount
        if byteCount < budgetedByteCount {
            window.committed(
                budgetedByteCount - byteCount, now: .now(), roundTrip: raft.longestRoundTrip)
        }
        account(for: byteCount)
        let marks = window.watermarks(isBudgetSpent: budget.isSpent)
        let isFull = byteCount >= marks.high || committer.count >= LeaderPut.inFlightCountMax
        let hasRoom =
            byteCount < marks.low && committer.count < LeaderPut.inFlightCountMax / 2
        if !isPaused, isFull || failure != nil {
            isPaused = true
            stream.pauseReading()
        } else if isPaused, hasRoom, failure == nil {
            isPaused = false
            stream.resumeReading()
        }
    }

    private func account(for byteCount: Int) {
        budget.add(byteCount - budgetedByteCount)
        budgetedByteCount = byteCount
        guard keptByteCount > 0, byteCount < LargePut.byteCountMin / 2 else { return }
        stream.giveMemoryBack(keptByteCount)
        keptByteCount = 0
    }

    private func finish(_ error: FlightError?) {
        closed()
        guard let error = error?.inBatch(nextResult) else { return stream.finish(nil) }
        if error.reason == .noLeader, let handOver { handOver(error) } else { stream.finish(error) }
    }
}
