/// The order of a column's values, as numbers that compare as the values do.
///
/// A value that doesn't fit into one number is a sequence of them, its words: rows whose words are the same so far are
/// told apart by the next one.
///
/// Of floats all zeros are equal, and so are all that are not a number, which come behind infinity.
struct ArrowValueRanks {
    enum Kind {
        /// One word a value.
        case number
        /// So many words a value.
        case wide(wordCount: Int)
        /// Seven bytes a word, and how many are left, at most 8.
        case bytes
        /// What the column's values stand for has been sorted: a number for each row, 0 for a null.
        case standIn([UInt32])
    }

    let array: ArrowArray
    let kind: Kind
    let mayBeNull: Bool

    /// Throws `invalidArgument` if the values have no order.
    init(_ array: ArrowArray) throws(ArrowError) {
        self.array = array
        let kind: Kind
        switch array.layout {
        case .none: kind = .number
        case .dictionary, .runEndEncoded:
            kind = .standIn(try Self.spread(Self.ranks(of: array.sharedValues), over: array))
        default:
            guard array.type.isOrdered else {
                throw ArrowError(
                    .invalidArgument, "values of \(array.type) can't be sorted")
            }
            switch array.physicalType {
            case .decimal128: kind = .wide(wordCount: 2)
            case .decimal256: kind = .wide(wordCount: 4)
            case .fixedSizeBinary, .variable32, .variable64, .view: kind = .bytes
            default: kind = .number
            }
        }
        self.kind = kind
        mayBeNull =
            if case .standIn(let ranks) = kind { ranks.contains(0) } else { array.nullCount > 0 }
    }

    /// Whether the value of a row, or what it stands for, is null.
    @inline(__always)
    func isNull(_ row: Int) -> Bool {
        if case .standIn(let ranks) = kind { return ranks[row] == 0 }
        return array.isNullUnchecked(row)
    }

    /// Whether values whose words are the same up to this one may still differ.
    func continues(behind word: Int, rank: UInt64) -> Bool {
        switch kind {
        case .number, .standIn: false
        case .wide(let wordCount): word + 1 < wordCount
        case .bytes: rank & 0xFF == 8
        }
    }

    /// A word of a row that isn't null.
    @inline(__always)
    func rank(_ row: Int, word: Int) -> UInt64 {
        var rank: UInt64 = 0
        forEach(CollectionOfOne(row), word: word) { rank = $1 }
        return rank
    }

    /// Calls `body` with the word of each of some rows, which are not null.
    @inline(__always)
    func forEach<Rows: Sequence<Int>>(
        _ rows: Rows, word: Int, _ body: (_ row: Int, _ rank: UInt64) -> Void
    ) {
        defer { withExtendedLifetime(array.owner) {} }
        switch kind {
        case .standIn(let ranks): for row in rows { body(row, UInt64(ranks[row])) }
        case .bytes:
            for row in rows { array.withBytes(at: row) { body(row, Self.word($0, at: word * 7)) } }
        case .wide(let wordCount):
            let base = array.valuesBase + array.offset * wordCount * 8
            let place = wordCount - 1 - word
            let sign: UInt64 = word == 0 ? 1 << 63 : 0
            for row in rows {
                let word = base.loadUnaligned(
                    fromByteOffset: (row * wordCount + place) * 8, as: UInt64.self)
                body(row, UInt64(littleEndian: word) ^ sign)
            }
        case .number: forEachNumber(rows, body)
        }
    }

    @inline(__always)
    private func forEachNumber<Rows: Sequence<Int>>(
        _ rows: Rows, _ body: (_ row: Int, _ rank: UInt64) -> Void
    ) {
        func signed<Number: FixedWidthInteger & SignedInteger>(_ type: Number.Type) {
            for row in rows {
                body(row, UInt64(bitPattern: Int64(array.load(type, row))) ^ 1 << 63)
            }
        }
        func unsigned<Number: FixedWidthInteger & UnsignedInteger>(_ type: Number.Type) {
            for row in rows { body(row, UInt64(array.load(type, row))) }
        }
        switch array.physicalType {
        case .bit: for row in rows { body(row, array.bool(at: row) ? 1 : 0) }
        case .int8: signed(Int8.self)
        case .int16: signed(Int16.self)
        case .int32, .decimal32: signed(Int32.self)
        case .int64, .decimal64: signed(Int64.self)
        case .uint8: unsigned(UInt8.self)
        case .uint16: unsigned(UInt16.self)
        case .uint32: unsigned(UInt32.self)
        case .uint64: unsigned(UInt64.self)
        case .float64:
            for row in rows {
                body(row, Self.rank(Double(bitPattern: array.load(UInt64.self, row))))
            }
        default: for row in rows { body(row, Self.rank(array.double(at: row))) }
        }
    }

    /// The greatest rank of all floats.
    static let notANumber = UInt64.max

    @inline(__always)
    private static func rank(_ value: Double) -> UInt64 {
        if value.isNaN { return notANumber }
        let bits = (value == 0 ? 0 : value).bitPattern
        return bits >> 63 == 0 ? bits | 1 << 63 : ~bits
    }

    /// The seven bytes from `start` on as a number, and behind them how many there are, at most 8: so a shorter value comes first.
    @inline(__always)
    private static func word(_ bytes: UnsafeRawBufferPointer, at start: Int) -> UInt64 {
        let rest = UnsafeRawBufferPointer(rebasing: bytes[min(start, bytes.count)...])
        return ShortBytes.prefix(rest) & ~0xFF | UInt64(min(rest.count, 8))
    }

    /// A number for each value, equal ones having the same: from 1 on, and 0 for nulls.
    private static func ranks(of values: ArrowArray) throws(ArrowError) -> [UInt32] {
        var ranks = [UInt32](repeating: 0, count: values.length)
        let sort = try ArrowRowSort([.init(values, isDescending: false, nullsFirst: false)])
        var rank: UInt32 = 0
        sort.forEachGroup { rows in
            guard let first = rows.first, !sort.isNull(Int(first.row)) else { return }
            rank += 1
            for row in rows { ranks[Int(row.row)] = rank }
        }
        return ranks
    }

    /// For each row the number of the value that it stands for; 0 for nulls.
    private static func spread(_ numbers: [UInt32], over array: ArrowArray) -> [UInt32] {
        var spread = [UInt32](repeating: 0, count: array.length)
        array.forEachStandIn { row, value in spread[row] = numbers[value] }
        return spread
    }
}

extension ArrowArray {
    /// The values that a dictionary's numbers or runs stand for.
    var sharedValues: ArrowArray {
        if layout == .runEndEncoded { return parts.children[1] }
        return parts.dictionary ?? self
    }

    /// Calls `body` with each row that isn't null itself, and with the position of the value that it stands for.
    func forEachStandIn(_ body: (_ row: Int, _ value: Int) -> Void) {
        if layout == .runEndEncoded {
            forEachRun(0..<length) { run, rows in for row in rows { body(row, run) } }
        } else {
            for row in 0..<length where !isNullUnchecked(row) { body(row, dictionaryIndex(row)) }
        }
    }
}
