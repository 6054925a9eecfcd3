/// What clients did with registers, and what they saw: whether one order of all that explains it.
///
/// Registers are checked one by one, as a history is linearizable exactly if the part about each register is. Each value
/// is written once, and 0 is there at the beginning. So it is known which write each read has seen, and of
/// each value, when it must have been there:
///
/// * Where one of its operations ends before another one begins, the value was there from that end to that beginning. No
///   other value was there then.
/// * Otherwise all of its operations overlap, and it was there at some moment that they share.
///
/// No order explains the history exactly if two values had to be there at a time, or one has all its moments while
/// another one had to be there. (A test compares this with trying all orders.)
struct RegisterHistory {
    struct Operation: Equatable {
        enum Kind: Equatable { case write, read }

        var kind: Kind
        var register: Int
        /// What was written, or seen; 0 for nothing yet.
        var value: UInt64
        /// Times of one clock, on which no two things happen at once.
        var start: UInt64
        /// nil while the outcome isn't known: a write may then take effect at any time, or never.
        var end: UInt64?
        /// The write has surely had no effect.
        var isRefused = false
    }

    var operations: [Operation]

    /// Few operations that no order explains; empty if the history is linearizable.
    var contradiction: [Operation] {
        for register in Set(operations.map(\.register)).sorted() {
            let found = Self.contradiction(in: operations.filter { $0.register == register })
            if !found.isEmpty { return found.sorted { $0.start < $1.start } }
        }
        return []
    }

    /// The operations with one value. The write comes first.
    fileprivate struct Value {
        var firstToEnd: Operation
        var lastToStart: Operation

        init(_ write: Operation) {
            firstToEnd = write
            lastToStart = write
        }

        mutating func add(_ read: Operation) {
            if read.endTime < firstToEnd.endTime { firstToEnd = read }
            if read.start > lastToStart.start { lastToStart = read }
        }

        /// Whether the value was there for some time, and not only at some moment of one.
        var isHeld: Bool { firstToEnd.endTime < lastToStart.start }
        var from: UInt64 { min(firstToEnd.endTime, lastToStart.start) }
        var to: UInt64 { max(firstToEnd.endTime, lastToStart.start) }
        var evidence: [Operation] {
            firstToEnd == lastToStart ? [firstToEnd] : [firstToEnd, lastToStart]
        }
    }

    private static func contradiction(in operations: [Operation]) -> [Operation] {
        let initial = Operation(
            kind: .write, register: operations[0].register, value: 0, start: 0, end: 0)
        let writes = [initial] + operations.filter { $0.kind == .write }
        var places: [UInt64: Int] = [:]
        for (place, write) in writes.enumerated() { places[write.value] = place }
        var values = writes.map(Value.init)
        var wasSeen = writes.map { $0.end != nil && !$0.isRefused }
        for read in operations where read.kind == .read {
            guard let place = places[read.value] else { return [read] }
            let write = writes[place]
            guard !write.isRefused, read.endTime > write.start else { return [write, read] }
            values[place].add(read)
            wasSeen[place] = true
        }
        // A write without an outcome that nobody has seen explains nothing, and needs no explanation.
        let present = zip(values, wasSeen).filter(\.1).map(\.0)
        let held = present.filter(\.isHeld).sorted { $0.from < $1.from }
        for (one, next) in zip(held, held.dropFirst()) where next.from < one.to {
            return one.evidence + next.evidence
        }
        for value in present where !value.isHeld {
            guard let around = held.last(before: value.from), value.to < around.to else { continue }
            return around.evidence + value.evidence
        }
        return []
    }
}

extension RegisterHistory.Operation {
    fileprivate var endTime: UInt64 { end ?? .max }
}

extension [RegisterHistory.Value] {
    /// The last one that begins before a time, of those sorted by that.
    fileprivate func last(before time: UInt64) -> Element? {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].from < time { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? nil : self[low - 1]
    }
}

extension RegisterHistory.Operation: CustomStringConvertible {
    var description: String {
        let what = kind == .write ? "writes" : "reads"
        let outcome = isRefused ? ", refused" : end.map { " to \($0)" } ?? ", outcome unknown"
        return "from \(start)\(outcome): \(what) \(value) in register \(register)"
    }
}
