/// Decides which of a node's SQL processes takes a call, and when a process ends.
///
/// A process is *retired* while it runs cancelled work that DuckDB can't interrupt. Each method returns the processes to end.
package struct SQLProcessRoster: Sendable {
    package typealias ProcessID = Int

    private struct Member {
        let id: ProcessID
        let role: SQLProcessRole
        /// The calls that somebody waits for.
        var calls: Set<Int> = []
        var abandoned: Set<Int> = []
        var lastCall: Int = 0
        /// Whether the settings have changed since its start.
        var isOutdated: Bool = false
    }

    /// For each role.
    static let retiredCountMax: Int = 2

    /// The oldest first.
    private var members: [Member] = []
    private var lastProcess: ProcessID = 0
    private var lastCall: Int = 0

    package init() {}

    package func isRetired(_ process: ProcessID) -> Bool {
        members.contains { $0.id == process && !$0.abandoned.isEmpty }
    }

    /// Assigns a new call to a process. The caller starts the process if its ID is new.
    package mutating func begin(_ role: SQLProcessRole) -> (call: Int, process: ProcessID) {
        let position = current(role) ?? members.count
        if position == members.count {
            lastProcess += 1
            members.append(Member(id: lastProcess, role: role))
        }
        lastCall += 1
        members[position].calls.insert(lastCall)
        members[position].lastCall = lastCall
        return (lastCall, members[position].id)
    }

    /// The work of a call has ended, possibly after it was abandoned.
    package mutating func finish(_ call: Int) -> [ProcessID] {
        for position in members.indices {
            members[position].calls.remove(call)
            members[position].abandoned.remove(call)
        }
        return removeUnused()
    }

    /// A cancelled call has not stopped in time. Beyond the limit, the oldest retired process ends with its other calls.
    package mutating func abandon(_ call: Int) -> [ProcessID] {
        guard let position = members.firstIndex(where: { $0.calls.contains(call) }) else {
            return []
        }
        members[position].calls.remove(call)
        members[position].abandoned.insert(call)
        let role = members[position].role
        let unused = removeUnused()
        let retired = members.filter { $0.role == role && !$0.abandoned.isEmpty }
        return unused + remove(retired.dropLast(Self.retiredCountMax))
    }

    /// A process has exited, or can't be used any longer.
    package mutating func fail(_ process: ProcessID) -> [ProcessID] {
        remove(members.filter { $0.id == process })
    }

    /// Ends the process whose latest call this was, if it is idle.
    package mutating func expire(after call: Int) -> [ProcessID] {
        remove(members.filter { $0.lastCall == call && $0.calls.isEmpty })
    }

    /// The latest call of a process without calls; nil for any other process.
    package func lastCall(ofIdle process: ProcessID) -> Int? {
        members.first { $0.id == process && $0.calls.isEmpty }?.lastCall
    }

    /// The settings have changed, so each process ends once it is idle.
    package mutating func outdate() -> [ProcessID] {
        for position in members.indices { members[position].isOutdated = true }
        return removeUnused()
    }

    /// The position of the process that takes the new calls of a role.
    private func current(_ role: SQLProcessRole) -> Int? {
        members.lastIndex { $0.role == role && $0.abandoned.isEmpty }
    }

    private mutating func removeUnused() -> [ProcessID] {
        remove(
            members.filter { member in
                member.calls.isEmpty
                    && (member.isOutdated
                        || current(member.role).map { members[$0].id } != member.id)
            })
    }

    private mutating func remove(_ ended: [Member]) -> [ProcessID] {
        let ids = ended.map(\.id)
        members.removeAll { ids.contains($0.id) }
        return ids
    }
}
