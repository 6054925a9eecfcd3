/// A branch of PostgreSQL's log. Each promotion begins one, and two standbys can choose the same number.
struct Timeline: Codable, Equatable, Sendable {
    var number: UInt32
    var start: LSN
}

/// The timelines that lead to a server's current one.
struct TimelineHistory: Equatable, Sendable {
    let current: Timeline
    private var ancestors: [Timeline] = []

    /// - Parameter file: a history file, whose lines have an ancestor's number and end.
    init(number: UInt32, file: String) {
        var start = LSN(0)
        for line in file.split(whereSeparator: \.isNewline) {
            let words = line.split(whereSeparator: \.isWhitespace)
            guard words.count >= 2, let ancestor = UInt32(words[0]),
                let end = LSN(rawValue: String(words[1]))
            else { continue }
            ancestors.append(Timeline(number: ancestor, start: exchange(&start, with: end)))
        }
        current = Timeline(number: number, start: start)
    }

    /// Where a source continues on this server; nil if the source has changes that the server lacks.
    func resumption(of checkpoint: Checkpoint) -> LSN? {
        guard let lsn = checkpoint.lsn, let timeline = checkpoint.timeline, timeline != current
        else { return checkpoint.lsn }
        guard let place = ancestors.firstIndex(of: timeline) else { return nil }
        let fork = (ancestors + [current])[place + 1].start
        return checkpoint.lastChange ?? lsn <= fork ? min(lsn, fork) : nil
    }
}
