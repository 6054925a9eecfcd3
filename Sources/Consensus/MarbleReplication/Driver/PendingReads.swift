internal import MarbleRaft

/// Linearizable reads that wait for the leader's confirmation (ReadIndex, thesis §6.4), and then
/// for the state machine to get there.
struct PendingReads {
    typealias Completion = @Sendable (Result<RaftIndex, RaftError>) -> Void

    /// Reads that began before the same request to the leader share its answer.
    private struct Round {
        var context: UInt64
        var completions: [Completion]
        var issuedAt: RaftInstant
        var retryAt: RaftInstant
        var deadline: RaftInstant
    }

    private let retryInterval: Duration
    private let timeout: Duration
    private var gathered: [Completion] = []
    private var rounds: [Round] = []
    private var confirmed: [(index: RaftIndex, round: Round)] = []
    private var lastSuccess: RaftInstant?
    /// When confirmed reads are given up, unless the state machine applies something before.
    private var applyDeadline = RaftInstant(nanoseconds: .max)
    private var appliedIndex: RaftIndex = 0
    private var nextContext: UInt64

    /// - Parameter firstContext: differs from run to run of a node: an answer to what it asked before
    ///   it crashed must not be taken for one to a later read.
    init(retryInterval: Duration, timeout: Duration, firstContext: UInt64) {
        nextContext = firstContext
        self.retryInterval = retryInterval
        self.timeout = timeout
    }

    /// What the last reads that timed out had waited for. The node is still behind while no read waits.
    private var missedIndex: RaftIndex = 0

    var progress: ReadProgress {
        ReadProgress(
            lastSuccess: lastSuccess,
            awaitedIndex: confirmed.lazy.map(\.index).max()
                ?? (missedIndex > appliedIndex ? missedIndex : nil))
    }

    var nextDeadline: RaftInstant? {
        var next = rounds.lazy.map { min($0.retryAt, $0.deadline) }.min()
        if !gathered.isEmpty { next = next.map { min($0, nextIssue) } }
        return confirmed.isEmpty ? next : min(next ?? applyDeadline, applyDeadline)
    }

    /// When a follower may add a request to those that are unanswered. The pause grows with their
    /// number, so that a silent leader doesn't get hundreds.
    private var nextIssue: RaftInstant {
        let pause = rounds.count < Self.promptRoundCountMax ? Self.issueInterval : retryInterval
        return rounds.last?.issuedAt.advanced(by: pause) ?? RaftInstant(nanoseconds: 0)
    }

    private static let issueInterval: Duration = .milliseconds(5)
    /// Enough for a round trip of 400 ms.
    private static let promptRoundCountMax: Int = 80

    mutating func add(_ completion: @escaping Completion) {
        gathered.append(completion)
    }

    /// Asks once for all reads that have gathered.
    mutating func issue(now: RaftInstant, core: inout RaftCore) {
        guard !gathered.isEmpty else { return }
        // A busy leader gets fewer requests, each for more reads. A distant one delays them only briefly.
        guard core.role == .leader || rounds.count < 2 || nextIssue <= now else { return }
        let context = nextContext
        nextContext &+= 1
        rounds.append(
            Round(
                context: context, completions: gathered, issuedAt: now,
                retryAt: now.advanced(by: retryInterval), deadline: now.advanced(by: timeout)))
        gathered = []
        core.readIndex(context: context, now: now)
    }

    mutating func confirmed(_ context: UInt64, index: RaftIndex, now: RaftInstant) {
        guard let position = rounds.firstIndex(where: { $0.context == context }) else { return }
        if confirmed.isEmpty { applyDeadline = now.advanced(by: timeout) }
        confirmed.append((index, rounds.remove(at: position)))
    }

    /// Asks a new leader at once for all that the one before hasn't confirmed.
    mutating func leaderChanged(now: RaftInstant, core: inout RaftCore) {
        for position in rounds.indices {
            rounds[position].retryAt = now.advanced(by: retryInterval)
            core.readIndex(context: rounds[position].context, now: now)
        }
    }

    /// - Parameter isProgressing: entries are being received or applied, which may take any time.
    mutating func expire(now: RaftInstant, isProgressing: Bool, core: inout RaftCore) {
        var position = 0
        while position < rounds.count {
            if rounds[position].deadline <= now {
                let round = rounds.remove(at: position)
                for completion in round.completions { completion(.failure(Self.unconfirmed)) }
                continue
            }
            if rounds[position].retryAt <= now {
                rounds[position].retryAt = now.advanced(by: retryInterval)
                core.readIndex(context: rounds[position].context, now: now)
            }
            position += 1
        }
        if isProgressing { applyDeadline = now.advanced(by: timeout) }
        guard applyDeadline <= now, !confirmed.isEmpty else { return }
        let late = confirmed
        confirmed = []
        for (index, round) in late {
            missedIndex = max(missedIndex, index)
            let error = Self.notApplied(index, appliedIndex)
            for completion in round.completions { completion(.failure(error)) }
        }
    }

    /// Answers the reads whose index the state machine has reached.
    mutating func complete(applied: RaftIndex, now: RaftInstant) {
        if applied > appliedIndex {
            appliedIndex = applied
            applyDeadline = now.advanced(by: timeout)
        }
        guard confirmed.contains(where: { $0.index <= applied }) else { return }
        let ready = confirmed.filter { $0.index <= applied }
        confirmed.removeAll { $0.index <= applied }
        for (index, round) in ready {
            lastSuccess = max(lastSuccess ?? round.issuedAt, round.issuedAt)
            for completion in round.completions { completion(.success(index)) }
        }
    }

    mutating func failAll(_ error: RaftError) {
        let all = gathered + rounds.flatMap(\.completions) + confirmed.flatMap(\.round.completions)
        gathered = []
        rounds = []
        confirmed = []
        for completion in all { completion(.failure(error)) }
    }

    private static func notApplied(_ index: RaftIndex, _ applied: RaftIndex) -> RaftError {
        RaftError(
            .unavailable,
            """
            the read needs entry \(index), but this node has applied \(applied) and is \
            not making progress; read from another node, or try again
            """
        )
    }

    private static let unconfirmed = RaftError(
        .unavailable,
        "no leader answered in time; check that a majority of the nodes is up"
    )
}
