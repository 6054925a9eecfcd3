import MarbleArrow
import MarbleJSON
package import MarbleRaft
import NIOCore

/// Sets a named position, on condition that it has an expected value.
package struct PositionChange: Sendable {
    package var name: String
    /// Nil if the position must not exist.
    package var expected: String?
    /// Nil removes the position.
    package var value: String?

    private static let valueByteCountMax: Int = 64 << 10

    package init(name: String, expected: String?, value: String?) {
        (self.name, self.expected, self.value) = (name, expected, value)
    }

    /// Like `check`, and refuses the names that are reserved for the nodes.
    static func check(ofClient changes: [PositionChange]) throws(DatabaseError) {
        try check(changes)
        // The bytes are compared, because a combining mark would make the dot part of another character.
        guard let change = changes.first(where: { $0.name.caseFolded.starts(with: "marble.".utf8) })
        else { return }
        throw DatabaseError(
            .invalidArgument,
            "position \(shown(change.name)) has a reserved name; choose one that doesn't begin with marble."
        )
    }

    /// Throws if the changes of one commit are invalid in any state.
    static func check(_ changes: [PositionChange]) throws(DatabaseError) {
        let budget: PositionUsage = .budget
        guard changes.count <= budget.count,
            changes.reduce(0, { $0 + max($1.expected?.utf8.count ?? 0, $1.value?.utf8.count ?? 0) })
                <= budget.byteCount
        else {
            throw DatabaseError(
                .resourceExhausted,
                "a commit can set at most \(budget.count) positions with \(budget.byteCount) bytes of values; set fewer at a time"
            )
        }
        var names: Set<ExactText> = []
        for change in changes {
            var flaw: String? = TableDefinition.flaw(ofName: change.name).map {
                "has an invalid name: \($0)"
            }

            if !names.insert(change.name.exact).inserted {
                flaw = "is set twice; set it once in each commit"
            }
            if [change.expected, change.value].contains(where: {
                $0?.utf8.count ?? 0 > valueByteCountMax
            }) {
                flaw = "has a value of more than \(valueByteCountMax) bytes; shorten it"
            }
            if let flaw {
                throw DatabaseError(.invalidArgument, "position \(shown(change.name)) \(flaw)")
            }
        }
    }

    fileprivate static func shown(_ text: String?) -> String {
        text.map { JSONValue.quoted(String($0.unicodeScalars.prefix(64))) } ?? "unset"
    }
}

/// Small named values that commits set together with their rows, such as the offsets of consumers. They are never evicted.
package struct NamedPositions: Sendable {
    package struct Position: Sendable {
        package var name: String
        package var value: String
        /// The entry that set it.
        package var index: RaftIndex
        let decoded: DecodedJSON = DecodedJSON()
        /// The census of a rollup that `value` omits. Snapshots lack it, so no command's effect may depend on it.
        var unstoredCensus: [[Int64]]?
    }

    private var positions: [ExactText: Position] = [:]
    private var totalUsage: PositionUsage = PositionUsage()
    /// By `schema(of:)`.
    private var schemaUsage: [[UInt8]: PositionUsage] = [:]
    private(set) var failedViews: FailedViews = FailedViews()

    /// The schema of the positions of sequences and views, which clients can't set.
    private static let systemSchema: [UInt8] = Array("marble".utf8)

    var isEmpty: Bool { positions.isEmpty }

    package subscript(name: String) -> Position? { positions[name.exact] }

    /// In no particular order.
    func named(where isIncluded: (String) -> Bool) -> [Position] {
        positions.values.filter { isIncluded($0.name) }
    }

    /// By the bytes of their names.
    package var sorted: [Position] {
        positions.values.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// What precedes the first dot of a name, in one case. The schema needn't exist, so dropping it moves no position
    /// to another.
    static func schema(of name: String) -> [UInt8] {
        guard let dot = name.utf8.firstIndex(of: UInt8(ascii: ".")) else {
            return QualifiedName.defaultSchema.caseFolded
        }
        return String(decoding: name.utf8[..<dot], as: UTF8.self).caseFolded
    }

    private func growth(by change: PositionChange) -> PositionUsage {
        PositionUsage(of: change.value) - PositionUsage(of: self[change.name]?.value)
    }

    /// The space of all positions after some changes.
    func usage(after changes: [PositionChange]) -> PositionUsage {
        changes.reduce(totalUsage) { $0 + growth(by: $1) }
    }

    /// Throws unless all changes can be applied.
    func check(_ changes: [PositionChange], within limits: PositionLimits) throws(DatabaseError) {
        try PositionChange.check(changes)
        for change in changes {
            let current: String? = self[change.name]?.value
            guard current?.exact == change.expected?.exact else {
                throw DatabaseError(
                    .failedPrecondition,
                    "nothing was written, because position \(PositionChange.shown(change.name)) doesn't have the expected value; read it again, and continue from there. It is \(PositionChange.shown(current))",
                    reason: .positionMismatch)
            }
        }
        switch limits {
        case .shared:
            if usage(after: changes).exceeds(.budget) { throw Self.full("a database", .budget) }
        case .perSchema: try checkSchemas(changes)
        }
    }

    private func checkSchemas(_ changes: [PositionChange]) throws(DatabaseError) {
        var growths: [[UInt8]: PositionUsage] = [:]
        for change in changes {
            let schema: [UInt8] = Self.schema(of: change.name)
            growths[schema] = growths[schema, default: PositionUsage()] + growth(by: change)
        }
        // The limits on sequences, tables and views bound the system's positions.
        growths[Self.systemSchema] = nil
        var total: PositionUsage = PositionUsage()
        for (schema, added) in growths.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            guard schemaUsage[schema, default: PositionUsage()].fits(added, within: .budget) else {
                let name: String = PositionChange.shown(String(decoding: schema, as: UTF8.self))
                throw Self.full("schema \(name)", .budget)
            }
            total = total + added
        }
        let clients: PositionUsage =
            totalUsage - schemaUsage[Self.systemSchema, default: PositionUsage()]
        guard clients.fits(total, within: .totalBudget) else {
            throw Self.full("a database", .totalBudget)
        }
    }

    private static func full(_ owner: String, _ limit: PositionUsage) -> DatabaseError {
        DatabaseError(
            .resourceExhausted,
            "nothing was written, because \(owner) has at most \(limit.count) positions with \(limit.byteCount) bytes of values; remove those that aren't needed"
        )
    }

    mutating func apply(_ changes: [PositionChange], at index: RaftIndex) {
        for change in changes {
            let schema: [UInt8] = Self.schema(of: change.name)
            let added: PositionUsage = growth(by: change)
            let own: PositionUsage = schemaUsage[schema, default: PositionUsage()] + added
            totalUsage = totalUsage + added
            schemaUsage[schema] = own == PositionUsage() ? nil : own
            positions[change.name.exact] = change.value.map {
                Position(name: change.name, value: $0, index: index)
            }
            if let id = ViewProgress.viewID(ofPosition: change.name) {
                let isFailed = ViewProgress.isFailed(viewID: id, in: self)
                failedViews.set(id, isFailed: isFailed)
            }
        }
    }

    /// Keeps a rollup's census in memory until its position is set again.
    mutating func keep(census: [[Int64]]?, with name: String) {
        positions[name.exact]?.unstoredCensus = census
    }

    // MARK: Snapshots

    /// One snapshot record for each position.
    var records: [ByteBuffer] {
        sorted.map { position in
            var record: ByteBuffer = ByteBuffer(integer: position.index, endianness: .little)
            record.writeText(position.name)
            record.writeString(position.value)
            return record
        }
    }

    mutating func restore(_ record: SnapshotRecord) throws(DatabaseError) {
        var record: SnapshotRecord = record
        let (index, name): (UInt64, String) = try (record.integer(UInt64.self), record.text())
        guard self[name] == nil,
            let value = String(validating: record.rest().readableBytesView, as: UTF8.self)
        else {
            throw SnapshotRecord.damaged("position \"\(name)\" is invalid, or occurs twice")
        }
        apply([PositionChange(name: name, expected: nil, value: value)], at: index)
    }
}

extension SharedCatalog {
    package var positions: NamedPositions { withLock { $0.positions } }
}
