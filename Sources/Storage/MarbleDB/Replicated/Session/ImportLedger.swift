import MarbleArrow
import NIOCore

/// Retains the progress of the `ImportSession`s that the `SessionTable` has evicted, for as long as an import can ask for it.
/// It also links the new name of a renamed table to its imports.
///
/// It never decides whether a logged write is applied, so nodes without it have the same tables.
struct ImportLedger: Sendable, Equatable {
    /// The highest sequence that took effect in a session, and the index of the session's last write.
    struct Progress: Sendable, Equatable {
        var sequence: UInt64
        var index: UInt64
    }

    /// How many sessions fit. Callers with grants have limits of their own, so they can't exhaust the others' limit.
    struct Limits: Sendable, Equatable {
        var withoutGrants: Int = 500_000
        var withGrants: Int = 500_000
        var perCallerWithGrants: Int = 100_000
    }

    /// Sessions that are retained and removed together.
    private struct Group: Sendable, Hashable {
        enum Kind: UInt8, Sendable {
            case generation, tableName
        }

        /// The prefix that separates the sessions of a caller with grants from all others; empty without grants.
        var owner: ExactText
        var kind: Kind
        /// The generation, or the hash of the table's name.
        var subject: UInt64

        func precedes(_ other: Group) -> Bool {
            guard owner == other.owner else {
                return owner.text.utf8.lexicographicallyPrecedes(other.owner.text.utf8)
            }
            return (kind.rawValue, subject) < (other.kind.rawValue, other.subject)
        }
    }

    /// A session within its group.
    private struct Member: Sendable, Hashable {
        var contentHash: UInt64
        var copy: UInt32

        /// The session that names the generation that an import reads next. No file has this copy number.
        static let link: Member = Member(contentHash: 0, copy: .max)
    }

    private struct Usage: Sendable, Equatable {
        var sessionCount: Int = 0
        var groupCount: Int = 0

        /// A group takes about as much memory as this many sessions, and every pruning visits it.
        private static let groupWeight: Int = 16

        /// How many more sessions fit, even if each begins a group.
        func room(within limit: Int) -> Int {
            min(limit - sessionCount, limit / Self.groupWeight - groupCount)
        }

        mutating func add(_ other: Usage) {
            sessionCount += other.sessionCount
            groupCount += other.groupCount
        }
    }

    private let limits: Limits
    private var groups: [Group: [Member: Progress]] = [:]
    private var usageByOwner: [ExactText: Usage] = [:]
    private var usageWithGrants: Usage = Usage()

    init(limits: Limits = Limits()) { self.limits = limits }

    var isEmpty: Bool { groups.isEmpty }

    subscript(name: String) -> Progress? {
        guard !isEmpty, let parsed = Self.parse(name) else { return nil }
        return groups[parsed.group]?[parsed.member]
    }

    /// The highest sequence of a file's session; nil for any other session.
    func sequence(ofFile name: String) -> UInt64? {
        guard !isEmpty, let parsed = Self.parse(name), parsed.member != .link else { return nil }
        return groups[parsed.group]?[parsed.member]?.sequence
    }

    /// How many more sessions of a session's owner fit; nil for a session that isn't an import's.
    func room(for name: String) -> Int? { Self.parse(name).map { room(of: $0.group.owner) } }

    private func room(of owner: ExactText) -> Int {
        let usage = usageByOwner[owner] ?? Usage()
        guard !owner.text.isEmpty else { return usage.room(within: limits.withoutGrants) }
        return min(
            usage.room(within: limits.perCallerWithGrants),
            usageWithGrants.room(within: limits.withGrants))
    }

    /// Ignores a session that isn't an import's, or for which there is no room.
    mutating func add(_ progress: Progress, of name: String) {
        guard let (group, member) = Self.parse(name) else { return }
        if let known = groups[group]?[member] {
            if progress.sequence >= known.sequence { groups[group]?[member] = progress }
        } else if room(of: group.owner) > 0 {
            insert(progress, as: member, of: group)
        }
    }

    /// The sessions of all owners that record the generations of a table's name.
    func sessions(ofTable name: String) -> [(name: String, progress: Progress)] {
        let own = ImportSession.ofTable(named: name).name
        return usageByOwner.keys.map { $0.text + own }.compactMap { session in
            self[session].map { (session, $0) }
        }
    }

    private mutating func insert(_ progress: Progress, as member: Member, of group: Group) {
        charge(Usage(sessionCount: 1, groupCount: groups[group] == nil ? 1 : 0), to: group.owner)
        groups[group, default: [:]][member] = progress
    }

    private mutating func charge(_ usage: Usage, to owner: ExactText) {
        usageByOwner[owner, default: Usage()].add(usage)
        if !owner.text.isEmpty { usageWithGrants.add(usage) }
    }

    /// Removes the sessions that no import into one of these tables would read.
    ///
    /// - Parameter live: the sessions that haven't been evicted, which can link a table to its earlier generations.
    mutating func prune(
        for tables: [(id: UInt64, name: String)], live: [(name: String, sequence: UInt64)]
    ) {
        let generations = Set(tables.map { $0.id })
        let nameHashes = Set(tables.map { $0.name.fingerprint })
        let links = self.links(live: live)
        var needed: Set<Group> = []
        for root in Set(groups.keys).union(links.keys)
        where (root.kind == .generation ? generations : nameHashes).contains(root.subject) {
            var group = root
            needed.insert(group)
            // A name links to its latest generation, which is one step more than the ancestors.
            for _ in 0...ImportSession.ancestorCountMax {
                guard let generation = links[group] else { break }
                (group.kind, group.subject) = (.generation, generation)
                needed.insert(group)
            }
        }
        groups = groups.filter { needed.contains($0.key) }
        (usageByOwner, usageWithGrants) = ([:], Usage())
        for (group, members) in groups {
            charge(Usage(sessionCount: members.count, groupCount: 1), to: group.owner)
        }
    }

    /// For each table name and generation, the generation that an import reads next.
    private func links(live: [(name: String, sequence: UInt64)]) -> [Group: UInt64] {
        var links: [Group: UInt64] = [:]
        func note(_ sequence: UInt64, of group: Group) {
            let generation = group.kind == .tableName ? sequence >> 16 : sequence / 2
            links[group] = max(links[group] ?? 0, generation)
        }
        for (group, members) in groups {
            if let progress = members[.link] { note(progress.sequence, of: group) }
        }
        for (name, sequence) in live {
            if let (group, member) = Self.parse(name), member == .link { note(sequence, of: group) }
        }
        return links
    }

    /// Nil for a session that isn't an import's. The name of a caller with grants precedes its sessions' names, as a JSON
    /// string and a slash.
    private static func parse(_ name: String) -> (group: Group, member: Member)? {
        let bytes = Array(name.utf8)
        let quote = UInt8(ascii: "\"")
        var start = 0
        if bytes.first == quote {
            start = 1
            while start < bytes.count, bytes[start] != quote {
                start += bytes[start] == UInt8(ascii: "\\") ? 2 : 1
            }
            guard start + 1 < bytes.count, bytes[start + 1] == UInt8(ascii: "/") else { return nil }
            start += 2
        }
        guard bytes[start...].starts(with: "import ".utf8),
            let session = ImportSession(name: String(decoding: bytes[start...], as: UTF8.self))
        else { return nil }
        let owner = String(decoding: bytes[..<start], as: UTF8.self).exact
        switch session {
        case .file(let generation, let contentHash, let copy):
            guard copy != Member.link.copy else { return nil }
            let member = Member(contentHash: contentHash, copy: copy)
            return (Group(owner: owner, kind: .generation, subject: generation), member)
        case .predecessor(let generation):
            return (Group(owner: owner, kind: .generation, subject: generation), .link)
        case .table(let hash): return (Group(owner: owner, kind: .tableName, subject: hash), .link)
        }
    }

    // MARK: Snapshots

    /// Passes the snapshot records to `body`: one for each group, or several for a large one.
    func forEachRecord(_ body: (ByteBuffer) throws -> Void) throws {
        for (group, members) in groups.sorted(by: { $0.key.precedes($1.key) }) {
            var record = ByteBuffer()
            let sorted = members.sorted {
                ($0.key.contentHash, $0.key.copy) < ($1.key.contentHash, $1.key.copy)
            }
            for (member, progress) in sorted {
                if record.readableBytes == 0 {
                    record.writeText(group.owner.text)
                    record.writeMultipleIntegers(
                        group.kind.rawValue, group.subject, endianness: .little)
                }
                record.writeMultipleIntegers(
                    member.contentHash, member.copy, progress.sequence, progress.index,
                    endianness: .little)
                if record.readableBytes >= SnapshotFormat.sessionsByteCount {
                    try body(record)
                    record.clear()
                }
            }
            if record.readableBytes > 0 { try body(record) }
        }
    }

    mutating func restore(_ record: SnapshotRecord) throws(DatabaseError) {
        var record = record
        let owner = try record.text().exact
        guard let kind = Group.Kind(rawValue: try record.integer(UInt8.self)) else {
            throw SnapshotRecord.damaged("its import ledger has an unknown kind of session")
        }
        let group = Group(owner: owner, kind: kind, subject: try record.integer(UInt64.self))
        repeat {
            let member = Member(
                contentHash: try record.integer(UInt64.self), copy: try record.integer(UInt32.self))
            let progress = Progress(
                sequence: try record.integer(UInt64.self), index: try record.integer(UInt64.self))
            guard groups[group]?[member] == nil else {
                throw SnapshotRecord.damaged("a session occurs twice in its import ledger")
            }
            insert(progress, as: member, of: group)
        } while record.byteCount > 0
    }
}
