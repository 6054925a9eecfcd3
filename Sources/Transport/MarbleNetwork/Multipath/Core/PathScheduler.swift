import NIOCore

/// Selects the path for a segment.
struct PathScheduler {
    /// The rate assumed while no path has a measured one; only the ratio between paths matters.
    private static let assumedBytesPerSecond = 10e6

    private struct Candidate {
        let path: Int
        let estimate: PathEstimate
        let measuredRate: Double?
        var inFlightByteCount: Int
    }

    private var candidates: [Candidate] = []
    private var fastestRate = assumedBytesPerSecond

    /// - Parameter usable: The paths that may carry data.
    init(_ paths: [PathState?], usable: PathSet, now: NIODeadline) {
        for (index, path) in paths.enumerated() where usable.contains(.only(index)) {
            guard let path else { continue }
            candidates.append(
                Candidate(
                    path: index, estimate: path.estimate,
                    measuredRate: path.estimate.bytesPerSecond(at: now),
                    inFlightByteCount: path.inFlightByteCount))
        }
        fastestRate = candidates.lazy.compactMap(\.measuredRate).max() ?? fastestRate
    }

    /// The path for small traffic: the first one whose round-trip time is close to the lowest.
    var quickest: Int? {
        guard let lowest = candidates.lazy.map(\.estimate.roundTrip).min() else { return nil }
        let limit = lowest.scaled(by: 1.25) + .milliseconds(2)
        return candidates.first { $0.estimate.roundTrip <= limit }?.path
    }

    /// Assigns a segment of bulk data to the path that will have drained its backlog first.
    ///
    /// - Returns: `nil` if the segment should wait for an acknowledgement.
    mutating func stripe(byteCount: Int) -> Int? {
        let arrivals = candidates.lazy.map { [self] in
            max(drainSeconds($0, adding: byteCount), $0.estimate.baseRoundTrip.seconds)
        }
        guard let earliest = arrivals.min() else { return nil }
        var best: (index: Int, seconds: Double)?
        for (index, candidate) in candidates.enumerated() {
            let seconds = drainSeconds(candidate, adding: byteCount)
            // The receiver can't deliver later segments before this one, so a much slower path would delay them all.
            guard max(seconds, candidate.estimate.baseRoundTrip.seconds) <= 2 * earliest + 0.02,
                candidate.inFlightByteCount < candidate.estimate.windowByteCount,
                seconds < best?.seconds ?? .infinity
            else { continue }
            best = (index, seconds)
        }
        guard let best else { return nil }
        candidates[best.index].inFlightByteCount += byteCount
        return candidates[best.index].path
    }

    private func drainSeconds(_ candidate: Candidate, adding byteCount: Int) -> Double {
        // A path without a queue, or without a recent measurement, is offered more so that its capacity is discovered.
        let rate =
            candidate.measuredRate.map {
                candidate.estimate.isSaturated ? $0 : min(2 * $0, fastestRate)
            } ?? fastestRate
        return Double(candidate.inFlightByteCount + byteCount) / rate
    }
}
