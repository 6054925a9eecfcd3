internal import NIOCore

/// The last 10,000 names that were inserted.
struct RecentNames {
    private var names: Set<String> = []
    private var inOrder = CircularBuffer<String>()

    func contains(_ name: String) -> Bool { names.contains(name) }

    mutating func insert(_ name: String) {
        guard names.insert(name).inserted else { return }
        inOrder.append(name)
        if inOrder.count > 10_000 { names.remove(inOrder.removeFirst()) }
    }
}
