/// Numbers for a column's values: equal ones share one, and they count from 0 in the order in which values first appear.
///
/// A null has a number like a value. Of floats all zeros are equal, and so are all that are not a number.
struct ArrowDistinctValues {
    /// The number of each row's value.
    private(set) var numbers: [UInt32]
    /// How many numbers there are.
    private(set) var count: Int
    /// The number that nulls have, if there are any.
    private(set) var null: UInt32?

    /// The rows of an array.
    init(_ array: ArrowArray) {
        switch array.layout {
        case .none: self.init(single: array.length, isNull: true)
        case .dictionary, .runEndEncoded: self.init(standIns: array)
        case .structure: self.init(structs: array)
        case .fixedWidth, .bit, .variable32, .variable64, .view:
            self = Self.isNumber(array.physicalType) ? .init(numbers: array) : .init(bytes: array)
        default: self.init(nested: array)
        }
    }

    private init(numbers: [UInt32], count: Int, null: UInt32?) {
        self.numbers = numbers
        self.count = count
        self.null = null
    }

    /// Rows that are all the same.
    private init(single rowCount: Int, isNull: Bool) {
        self.init(
            numbers: [UInt32](repeating: 0, count: rowCount), count: min(rowCount, 1),
            null: isNull && rowCount > 0 ? 0 : nil)
    }

    /// Rows of several columns, which are the same if they are in all of them. Without columns all are.
    init(rowsOf columns: [ArrowArray], count rowCount: Int) {
        guard let first = columns.first else {
            self.init(single: rowCount, isNull: false)
            return
        }
        self.init(first)
        for column in columns.dropFirst() { combine(with: ArrowDistinctValues(column)) }
        if columns.count > 1 { null = nil }
    }

    private mutating func combine(with other: ArrowDistinctValues) {
        var pairs = NumberedKeys()
        for row in numbers.indices {
            numbers[row] = pairs.number(UInt64(numbers[row]) << 32 | UInt64(other.numbers[row]))
        }
        count = pairs.count
    }

    private init(_ array: ArrowArray, _ number: (Int) -> UInt32) {
        var null: UInt32?
        var shift: UInt32 = 0
        var count: UInt32 = 0
        let numbers = [UInt32](unsafeUninitializedCapacity: array.length) { numbers, initialized in
            for row in 0..<array.length {
                if array.isNullUnchecked(row) {
                    if null == nil {
                        // What is counted from here on comes behind the null.
                        null = count
                        shift = 1
                        count += 1
                    }
                    numbers[row] = null ?? 0
                } else {
                    let plain = number(row)
                    numbers[row] = plain < (null ?? .max) ? plain : plain + shift
                    count = max(count, numbers[row] + 1)
                }
            }
            initialized = array.length
        }
        self.init(numbers: numbers, count: Int(count), null: null)
    }

    // MARK: Kinds of values

    private static func isNumber(_ type: ArrowPhysicalType) -> Bool {
        switch type {
        case .decimal128, .decimal256, .dayTime, .monthDayNano, .fixedSizeBinary, .variable32,
            .variable64, .view, .nested:
            false
        default: true
        }
    }

    private init(numbers array: ArrowArray) {
        var keys = NumberedKeys()
        guard let ranks = try? ArrowValueRanks(array) else {
            // Months have no order among intervals, but are numbers.
            self.init(bytes: array)
            return
        }
        var plain = [UInt32](repeating: 0, count: array.length)
        if array.nullCount == 0 {
            ranks.forEach(0..<array.length, word: 0) { plain[$0] = keys.number($1) }
            self.init(numbers: plain, count: keys.count, null: nil)
            return
        }
        let rows = (0..<array.length).lazy.filter { !array.isNullUnchecked($0) }
        ranks.forEach(rows, word: 0) { plain[$0] = keys.number($1) }
        self.init(array) { plain[$0] }
    }

    private init(bytes array: ArrowArray) {
        var values = NumberedBytes(array)
        self.init(array) { values.number(ofRow: $0) }
    }

    private init(standIns array: ArrowArray) {
        let shared = ArrowDistinctValues(array.sharedValues)
        // The numbers of values that no row has must not count, and the order is that of the rows.
        var found = [UInt32](repeating: .max, count: shared.count + 1)
        let ownNull = shared.null.map { Int($0) } ?? shared.count
        var places = [Int](repeating: ownNull, count: array.length)
        array.forEachStandIn { row, value in places[row] = Int(shared.numbers[value]) }
        var next: UInt32 = 0
        let numbers = places.map { place in
            if found[place] == .max {
                found[place] = next
                next += 1
            }
            return found[place]
        }
        self.init(
            numbers: numbers, count: Int(next),
            null: found[ownNull] == .max ? nil : found[ownNull])
    }

    private init(structs array: ArrowArray) {
        let fields = array.children.map { $0.slice(offset: array.offset, length: array.length) }
        let values = ArrowDistinctValues(rowsOf: fields, count: array.length)
        var keys = NumberedKeys()
        self.init(array) { keys.number(UInt64(values.numbers[$0])) }
    }

    private init(nested array: ArrowArray) {
        var found: [ArrowValue: UInt32] = [:]
        self.init(array) { row in
            let value = array.value(at: row).withEqualFloats
            let number = found[value] ?? UInt32(found.count)
            found[value] = number
            return number
        }
    }
}

extension ArrowValue {
    /// The value, with floats such that those that count as equal are.
    fileprivate var withEqualFloats: ArrowValue {
        switch self {
        case .double(let value): .uint(value.isNaN ? .max : (value == 0 ? 0 : value).bitPattern)
        case .list(let items): .list(items.map(\.withEqualFloats))
        case .structure(let values): .structure(values.map(\.withEqualFloats))
        case .map(let entries):
            .map(
                entries.map {
                    Entry(key: $0.key.withEqualFloats, value: $0.value.withEqualFloats)
                })
        case .union(let typeID, let value): .union(typeID: typeID, value.withEqualFloats)
        default: self
        }
    }
}

/// Gives each number that it hasn't seen before the next one, from 0 on.
struct NumberedKeys {
    private var keys: [UInt64] = []
    /// An open hash table with a power of two of places: the position of a key, and 1; 0 where there is none.
    private var places = [UInt32](repeating: 0, count: 1024)
    private let seed = HashMix.makeSeed()

    /// How many different ones it has seen.
    var count: Int { keys.count }

    @inline(__always)
    mutating func number(_ key: UInt64) -> UInt32 {
        var place = Int(truncatingIfNeeded: HashMix.mix(key, seed)) & (places.count - 1)
        while true {
            let found = places[place]
            if found == 0 { return add(key, at: place) }
            if keys[Int(found) - 1] == key { return found - 1 }
            place = (place + 1) & (places.count - 1)
        }
    }

    @inline(never)
    private mutating func add(_ key: UInt64, at place: Int) -> UInt32 {
        keys.append(key)
        places[place] = UInt32(keys.count)
        if keys.count * 2 > places.count { grow() }
        return UInt32(keys.count - 1)
    }

    private mutating func grow() {
        places = [UInt32](repeating: 0, count: places.count * 4)
        for (position, key) in keys.enumerated() {
            var place = Int(truncatingIfNeeded: HashMix.mix(key, seed)) & (places.count - 1)
            while places[place] != 0 { place = (place + 1) & (places.count - 1) }
            places[place] = UInt32(position + 1)
        }
    }
}

/// Gives each text or binary value that it hasn't seen before the next number, from 0 on.
private struct NumberedBytes {
    private struct Known {
        var hash: UInt64
        var row: UInt32
    }

    private let array: ArrowArray
    private var known: [Known] = []
    private var places = [UInt32](repeating: 0, count: 1024)
    private let seed = HashMix.makeSeed()

    init(_ array: ArrowArray) { self.array = array }

    mutating func number(ofRow row: Int) -> UInt32 {
        let array = array
        return array.withBytes(at: row) { bytes in
            let hash = ShortBytes.hash(bytes, prefix: ShortBytes.prefix(bytes), seed: seed)
            var place = Int(truncatingIfNeeded: hash) & (places.count - 1)
            while places[place] != 0 {
                let candidate = known[Int(places[place]) - 1]
                if candidate.hash == hash,
                    array.withBytes(at: Int(candidate.row), { $0.elementsEqual(bytes) })
                {
                    return places[place] - 1
                }
                place = (place + 1) & (places.count - 1)
            }
            known.append(Known(hash: hash, row: UInt32(row)))
            places[place] = UInt32(known.count)
            if known.count * 2 > places.count { grow() }
            return UInt32(known.count - 1)
        }
    }

    private mutating func grow() {
        places = [UInt32](repeating: 0, count: places.count * 4)
        for (position, value) in known.enumerated() {
            var place = Int(truncatingIfNeeded: value.hash) & (places.count - 1)
            while places[place] != 0 { place = (place + 1) & (places.count - 1) }
            places[place] = UInt32(position + 1)
        }
    }
}
