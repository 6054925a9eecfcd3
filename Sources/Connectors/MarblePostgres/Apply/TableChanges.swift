/// Reduces the changes of one table to their net effect: one operation for each key.
struct TableChanges {
    struct Row: Equatable {
        var cells: [Cell]
        /// The key of the stored row that has the unchanged values; nil if there are none.
        var base: [Cell]?
        /// The key, or without a key the whole row, from which updates have led to this row; nil if it began with an insert.
        var origin: [Cell]?
    }

    /// Rows have the target's columns. No row is both removed and written.
    struct Net: Equatable {
        var isTruncated: Bool = false
        /// Keys, or whole rows if the table has no key.
        var removed: [[Cell]] = []
        var written: [Row] = []
    }

    /// A change doesn't fit the table as the catalog describes it.
    struct Mismatch: Error {}

    let target: TargetTable
    /// The OIDs of the upstream partitions that the catalog lists; nil for an ordinary table.
    var partitions: Set<UInt32>?
    /// Whether a row with unchanged values has moved to a key whose stored values another row may need. No further change may be
    /// added before `take`.
    var hasMovedRow: Bool { movedPlace != nil }

    /// The valid values of the enum columns whose labels may have been renamed since a change, by position in the target.
    var labels: [(position: Int, values: Set<Cell>)] = []

    private let layout: StreamLayout
    /// See `StreamLayout.positions`.
    private var positions: [Int?]?
    private var isInOrder: Bool = false
    /// Whether old rows identify the target's.
    private var hasIdentity: Bool = false
    private var identity: [Int] = []
    private var net: Net = Net()
    /// The latest state of each key, in the order of first appearance; nil for a deleted one.
    private var latest: [(key: [Cell], row: Row?)] = []
    private var places: [[Cell]: Int] = [:]
    private var movedPlace: Int?

    init(_ target: TargetTable, layout: StreamLayout) {
        (self.target, self.layout) = (target, layout)
    }

    mutating func describe(_ columns: [ReplicationMessage.Column]) {
        positions = layout.positions(of: columns)
        let found = positions ?? []
        isInOrder = labels.isEmpty && found.elementsEqual(target.fields.indices) { $0 == $1 }
        identity = zip(found, columns).filter(\.1.isIdentity).compactMap(\.0)
        hasIdentity = (target.key.isEmpty ? found.compactMap(\.self) : target.key).allSatisfy(
            identity.contains)
    }

    mutating func truncate() { (net, latest, places) = (Net(isTruncated: true), [], [:]) }

    mutating func insert(_ cells: [Cell]) throws(Mismatch) {
        let row: Row = Row(cells: try arranged(cells))
        // A row filter turns an update into an insert, which may lack TOAST values.
        guard !row.cells.contains(.unchanged) else { throw Mismatch() }
        if target.key.isEmpty {
            net.written.append(row)
        } else {
            set(try key(of: row.cells), to: row)
        }
    }

    mutating func delete(_ cells: [Cell]) throws(Mismatch) {
        let row: [Cell] = try arranged(cells)
        guard hasIdentity, !row.contains(.unchanged) else { throw Mismatch() }
        if target.key.isEmpty { net.removed.append(row) } else { set(try key(of: row), to: nil) }
    }

    mutating func update(old: [Cell]?, new: [Cell]) throws(Mismatch) {
        var row: Row = Row(cells: try arranged(new))
        let before: [Cell] = try arranged(old ?? new)
        guard hasIdentity else { throw Mismatch() }
        for column in identity where row.cells[column] == .unchanged && before[column] != .null {
            row.cells[column] = before[column]
        }
        guard !target.key.isEmpty else {
            guard let old, !row.cells.contains(.unchanged) else { throw Mismatch() }
            try delete(old)
            row.origin = before
            return net.written.append(row)
        }
        let newKey: [Cell] = try key(of: row.cells)
        let oldKey: [Cell] = old == nil ? newKey : try key(of: before)
        row.origin = if let place = places[oldKey] { latest[place].row?.origin } else { oldKey }
        if row.cells.contains(.unchanged) {
            row.base = oldKey
            if let place = places[oldKey] {
                guard let earlier = latest[place].row else { throw Mismatch() }
                row.cells = zip(row.cells, earlier.cells).map { $0 == .unchanged ? $1 : $0 }
                row.base = row.cells.contains(.unchanged) ? earlier.base : nil
            }
            if row.base != nil, oldKey != newKey { movedPlace = places[newKey] }
        }
        if oldKey != newKey { set(oldKey, to: nil) }
        set(newKey, to: row)
    }

    /// Returns the changes so far, and forgets them. No row with a base replaces the base of a later row.
    mutating func take() -> Net {
        var net: Net = exchange(&self.net, with: Net())
        if !net.removed.isEmpty {
            var counts: [[Cell]: Int] = Dictionary(net.removed.map { ($0, 1) }, uniquingKeysWith: +)
            func consume(_ row: [Cell]) -> Bool {
                guard let count = counts[row], count > 0 else { return false }
                counts[row] = count - 1
                return true
            }
            var superseded: [[Cell]: [Row]] = [:]
            for var row in exchange(&net.written, with: []) {
                if let origin = row.origin, let earlier = superseded[origin]?.popLast() {
                    row.origin = earlier.origin
                }
                if consume(row.cells) {
                    superseded[row.cells, default: []].append(row)
                } else {
                    net.written.append(row)
                }
            }
            net.removed = net.removed.filter(consume)
        }
        if let place = movedPlace.take() { latest.append(latest.remove(at: place)) }
        for (key, row) in latest {
            guard let row else {
                net.removed.append(key)
                continue
            }
            net.written.append(row)
        }
        (latest, places) = ([], [:])
        return net
    }

    private func arranged(_ cells: [Cell]) throws(Mismatch) -> [Cell] {
        guard let positions, positions.count == cells.count else { throw Mismatch() }
        guard !isInOrder else { return cells }
        var row: [Cell] = Array(repeating: .null, count: target.fields.count)
        for case (let position?, let cell) in zip(positions, cells) { row[position] = cell }
        guard labels.allSatisfy({ $0.values.contains(row[$0.position]) }) else { throw Mismatch() }
        return row
    }

    private func key(of row: [Cell]) throws(Mismatch) -> [Cell] {
        try target.key.map { (column) throws(Mismatch) in
            guard case .text = row[column] else { throw Mismatch() }
            return row[column]
        }
    }

    private mutating func set(_ key: [Cell], to row: Row?) {
        if let place = places[key] { return latest[place].row = row }
        places[key] = latest.count
        latest.append((key, row))
    }
}
