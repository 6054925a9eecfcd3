import MarbleArrow
package import MarbleRaft
import NIOCore

/// Retains the changes of a table that a sink has yet to deliver (`docs/formats/holds.md`).
package struct ChangeHold: Sendable, Equatable {
    /// Why the changes can no longer be recorded. The numbers are part of the snapshot format.
    package enum Loss: UInt8, Sendable {
        case dropped = 1
        case shardsLost = 2
        case tooWide = 3
        case overtaken = 4

        package var explanation: String {
            switch self {
            case .dropped: "its table was dropped"
            case .shardsLost: "lost shards of its table were recovered"
            case .tooWide: "its table has too many columns for a journal"
            case .overtaken:
                "rows expired before its view had seen them, and expiry doesn't wait for a view whose creator may only read the table"
            }
        }
    }

    /// The sink's name.
    package let name: String
    /// Distinguishes it from earlier holds with its name, also in other clusters.
    package let id: String
    /// The table's name when the hold was created.
    let originalTable: String
    /// The table's current name, or its name at the time of the loss.
    package internal(set) var table: String
    /// The entry that created it.
    package let begin: RaftIndex
    /// The commit time of that entry.
    package let time: CommitTime
    /// When `delivered` last grew.
    var deliveryTime: CommitTime
    /// The destination has the changes up to this entry.
    package internal(set) var delivered: RaftIndex = 0
    /// The destination has no changes after this entry.
    package internal(set) var offered: RaftIndex = 0
    package internal(set) var loss: Loss?
    /// Whether the destination keeps the rows that leave its view; nil unless the sink of a view has declared that.
    package internal(set) var appends: Bool?
    /// The tables with an expiry that the leader has yet to confirm as isolated (`docs/internals/sinks.md`).
    package internal(set) var openExpiries: [String] = []
    /// When the view last may have netted new rows against an expiry of equal ones, or against their own aging.
    package internal(set) var nettedExpiryTime: CommitTime?

    /// Follows the name of a sink for which `hasNettedExpiry` is true.
    package static let nettedExpirySymptom: String =
        "may have missed new rows, because its view may have received equal rows and their table's expiry in one refresh, or rows may have passed a filter on now() between two refreshes"
    package static let nettedExpiryRemedy: String =
        "compare the destination with the rows' origin, and deliver an incremental view without such a filter that includes the table's primary key, or at least its retention column"

    /// Whether a netted expiry is recent enough to be reported.
    package func hasNettedExpiry(at now: CommitTime) -> Bool {
        nettedExpiryTime.map { $0 > now.rewound(by: .seconds(86400)) } ?? false
    }

    /// Whether an expiry was netted since the last delivery that an earlier state of this hold records.
    package func hasNettedExpiry(since earlier: ChangeHold) -> Bool {
        nettedExpiryTime.map { $0 >= earlier.deliveryTime } ?? false
    }

    var hasExpiryState: Bool { !openExpiries.isEmpty || nettedExpiryTime != nil }

    /// The changes after this entry are retained.
    var releasedIndex: RaftIndex { max(begin, delivered) }

    /// The name that grants treat as a table's name.
    package static func grantName(of name: String) -> String { name + ".sink" }
}

/// The holds of a database.
struct HoldRegistry: Sendable {
    private var byName: [ExactText: ChangeHold] = [:]
    /// The holds without a loss. No set is empty.
    private var namesByTable: [String: Set<ExactText>] = [:]

    var count: Int { byName.count }

    subscript(name: String) -> ChangeHold? {
        get { byName[name.exact] }
        set {
            if let table = byName[name.exact]?.table {
                namesByTable[table]?.remove(name.exact)
                if namesByTable[table]?.isEmpty == true { namesByTable[table] = nil }
            }
            byName[name.exact] = newValue
            guard let newValue, newValue.loss == nil else { return }
            namesByTable[newValue.table, default: []].insert(name.exact)
        }
    }

    /// How many holds a grant on the schema of a sink's name would cover.
    func count(inSchemaOf name: String) -> Int {
        let schema = NamedPositions.schema(of: ChangeHold.grantName(of: name))
        return byName.values.count {
            NamedPositions.schema(of: ChangeHold.grantName(of: $0.name)) == schema
        }
    }

    /// By the bytes of their names.
    var sorted: [ChangeHold] {
        byName.values.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    var withOpenExpiries: [ChangeHold] {
        byName.values.contains { !$0.openExpiries.isEmpty }
            ? sorted.filter { !$0.openExpiries.isEmpty } : []
    }

    func holds(of table: String) -> [ChangeHold] {
        namesByTable[table]?.compactMap { byName[$0] } ?? []
    }

    func isHeld(_ table: String) -> Bool { namesByTable[table] != nil }

    /// Whether a table has a sink that appends, or hasn't declared that it doesn't.
    func isArchived(_ table: String) -> Bool { holds(of: table).contains { $0.appends != false } }

    /// The entry up to which no sink needs a table's changes; nil if the table has no hold.
    func releasedIndex(of table: String) -> RaftIndex? {
        holds(of: table).map(\.releasedIndex).min()
    }

    mutating func rename(_ table: String, to name: String) {
        for hold in holds(of: table) { self[hold.name]?.table = name }
    }

    /// The holds remain, so that their sinks stop instead of following another table with that name.
    mutating func note(_ loss: ChangeHold.Loss, of table: String) {
        for hold in holds(of: table) { self[hold.name]?.loss = loss }
    }

    // MARK: Snapshots

    private static let undeclaredCode: UInt8 = 2

    var records: [ByteBuffer] {
        sorted.map { hold in
            var record = ByteBuffer()
            for text in [hold.name, hold.id, hold.originalTable, hold.table] {
                record.writeText(text)
            }
            record.writeMultipleIntegers(
                hold.begin, hold.time.microseconds, hold.deliveryTime.microseconds, hold.delivered,
                hold.offered, hold.loss?.rawValue ?? 0, endianness: .little)
            if let appends = hold.appends { record.writeInteger(UInt8(appends ? 1 : 0)) }
            guard hold.hasExpiryState else { return record }
            if hold.appends == nil { record.writeInteger(Self.undeclaredCode) }
            record.writeInteger(hold.nettedExpiryTime?.microseconds ?? .min, endianness: .little)
            for table in hold.openExpiries { record.writeText(table) }
            return record
        }
    }

    /// Adds the hold of a record to a catalog that has all journals.
    static func restore(_ record: SnapshotRecord, into catalog: inout Catalog) throws(DatabaseError)
    {
        var record = record
        var hold = try ChangeHold(
            name: record.text(), id: record.text(), originalTable: record.text(),
            table: record.text(), begin: record.integer(UInt64.self),
            time: CommitTime(microseconds: record.integer(Int64.self)),
            deliveryTime: CommitTime(microseconds: record.integer(Int64.self)),
            delivered: record.integer(UInt64.self), offered: record.integer(UInt64.self))
        let code = try record.integer(UInt8.self)
        hold.loss = ChangeHold.Loss(rawValue: code)
        let appends = record.byteCount > 0 ? try record.integer(UInt8.self) : undeclaredCode
        if appends != undeclaredCode { hold.appends = appends == 1 }
        let netted = record.byteCount > 0 ? try record.integer(Int64.self) : Int64.min
        if netted != .min { hold.nettedExpiryTime = CommitTime(microseconds: netted) }
        while record.byteCount > 0 { hold.openExpiries.append(try record.text()) }
        guard catalog.holds[hold.name] == nil, appends <= undeclaredCode,
            code == 0 ? catalog.journals[hold.table] != nil : hold.loss != nil
        else { throw SnapshotRecord.damaged("the hold of sink \"\(hold.name)\" is invalid") }
        catalog.holds[hold.name] = hold
    }
}

extension Catalog {
    /// The journal with a sink's changes; nil unless it has all those after an entry.
    func journal(heldBy hold: ChangeHold, after index: RaftIndex) -> ChangeJournal? {
        guard hold.loss == nil, let journal = journals[hold.table],
            index >= max(hold.begin, journal.expiredIndex)
        else { return nil }
        return journal
    }
}
