internal import DequeModule
internal import NIOCore

/// The messages that a peer hasn't accepted yet, in order, and the callers that wait for them.
///
/// The messages in flight precede the unsent ones. Methods return the waiters that their caller must resume.
struct SendQueue<Waiter> {
    /// The event that ends a wait.
    enum Event { case sent, accepted }

    private struct Entry {
        /// Nil for a withdrawn message, and for a barrier, which waits for the preceding messages.
        var message: ByteBuffer?
        var waiter: Waiter?
        var event: Event
    }

    private var entries: Deque<Entry> = []
    /// The ticket of the first entry. Tickets are consecutive.
    private var firstTicket: Int = 0
    private var sentEntryCount: Int = 0
    private(set) var inFlightCount: Int = 0
    private(set) var inFlightCost: Int = 0
    private(set) var unsentCost: Int = 0

    var isEmpty: Bool { entries.isEmpty }

    /// Appends a message or a barrier, and returns its ticket.
    @discardableResult
    mutating func append(_ message: ByteBuffer?, waiter: Waiter?, until event: Event) -> Int {
        unsentCost += message.map(MessageWire.cost) ?? 0
        entries.append(Entry(message: message, waiter: waiter, event: event))
        return firstTicket + entries.count - 1
    }

    /// Ends a wait, and withdraws its message if that is unsent. Returns nil if the wait has ended before.
    mutating func cancel(_ ticket: Int) -> Waiter? {
        let index = ticket - firstTicket
        guard entries.indices.contains(index), let waiter = entries[index].waiter.take() else {
            return nil
        }
        if index >= sentEntryCount, let message = entries[index].message.take() {
            unsentCost -= MessageWire.cost(of: message)
        }
        return waiter
    }

    /// Puts the next message in flight, unless it exceeds a size.
    mutating func send(byteCountMax: Int, resuming waiters: inout [Waiter]) -> ByteBuffer? {
        removeBarriers(resuming: &waiters)
        while sentEntryCount < entries.count {
            guard let message = entries[sentEntryCount].message else {
                sentEntryCount += 1
                continue
            }
            guard message.readableBytes <= byteCountMax else { return nil }
            if entries[sentEntryCount].event == .sent,
                let waiter = entries[sentEntryCount].waiter.take()
            {
                waiters.append(waiter)
            }
            sentEntryCount += 1
            inFlightCount += 1
            inFlightCost += MessageWire.cost(of: message)
            unsentCost -= MessageWire.cost(of: message)
            return message
        }
        return nil
    }

    /// Removes the oldest messages in flight, and returns their size.
    @discardableResult
    mutating func complete(_ count: Int, resuming waiters: inout [Waiter]) -> Int {
        precondition(count <= inFlightCount, "\(count) of \(inFlightCount) messages completed")
        let remainingCount = inFlightCount - count
        var byteCount = 0
        while inFlightCount > remainingCount {
            guard let message = removeFirst(resuming: &waiters) else { continue }
            inFlightCount -= 1
            inFlightCost -= MessageWire.cost(of: message)
            byteCount += message.readableBytes
        }
        removeBarriers(resuming: &waiters)
        return byteCount
    }

    /// Marks the messages in flight as unsent, because the peer has certainly not accepted them.
    mutating func rewind() {
        unsentCost += inFlightCost
        (sentEntryCount, inFlightCount, inFlightCost) = (0, 0, 0)
    }

    mutating func removeAll() -> [Waiter] {
        let waiters = entries.compactMap(\.waiter)
        let nextTicket = firstTicket + entries.count
        self = SendQueue()
        firstTicket = nextTicket
        return waiters
    }

    private mutating func removeBarriers(resuming waiters: inout [Waiter]) {
        while !entries.isEmpty, entries[0].message == nil { _ = removeFirst(resuming: &waiters) }
    }

    private mutating func removeFirst(resuming waiters: inout [Waiter]) -> ByteBuffer? {
        let entry = entries.removeFirst()
        firstTicket += 1
        sentEntryCount = max(0, sentEntryCount - 1)
        if let waiter = entry.waiter { waiters.append(waiter) }
        return entry.message
    }
}
