internal import MarbleArrow

/// Where a value is: the number of its file within the command, and its offset in the text.
struct Place: Sendable {
    var file: Int
    var offset: Int
}

/// Counts the values that are, and are not, of one kind.
struct Tally: Sendable {
    /// A value that is not of the kind.
    struct Miss: Sendable {
        var place: Place
        var shown: String
        var precedingMatchCount: Int
    }

    /// After this many misses, the kind is no longer tested.
    private static let missCountMax = 8

    private(set) var matchCount = 0
    private(set) var missCount = 0
    private(set) var firstMiss: Miss?

    var isOpen: Bool { missCount <= Self.missCountMax }
    /// Whether all values are of the kind.
    var holds: Bool { matchCount > 0 && missCount == 0 }
    /// Whether all values but a few are of the kind.
    var almostHolds: Bool { missCount > 0 && matchCount >= missCount * (isOpen ? 1 : 100) }

    @inline(__always)
    mutating func match() { matchCount &+= 1 }

    mutating func miss(_ bytes: Bytes, at place: Place) {
        missCount += 1
        guard firstMiss == nil else { return }
        firstMiss = Miss(place: place, shown: bytes.shown, precedingMatchCount: matchCount)
    }

    /// - Parameter other: the tally of later values.
    mutating func merge(_ other: Tally) {
        if firstMiss == nil {
            firstMiss = other.firstMiss
            firstMiss?.precedingMatchCount += matchCount
        }
        matchCount += other.matchCount
        missCount += other.missCount
    }
}

/// What the values of a column are if they are read as numbers with one decimal mark.
struct NumberProfile: Sendable {
    var tally = Tally()
    private(set) var hasFraction = false
    private(set) var hasSpecial = false
    /// Whether some value is written like `12E3`, and whether another is certainly a fractional number.
    private(set) var hasBareExponents = false
    private(set) var hasProvenFraction = false
    /// A thousands separator that occurs; 0 if none does.
    private(set) var groupSeparator: UInt8 = 0
    /// Whether a leading zero or plus sign, as in a postal code or telephone number, would be lost.
    private(set) var hasCodes = false
    private(set) var fitsInt64 = true
    private(set) var fitsDouble = true
    private(set) var wholeCountMin = Int.max
    private(set) var wholeCountMax = 0
    private(set) var magnitudeMax = 0
    private(set) var scaleMax = 0

    /// False, without any effect, if only `WrittenNumber` can decide whether a double preserves the number.
    @inline(__always)
    mutating func add(_ number: PlainNumber) -> Bool {
        guard number.digitCount <= 15 || !fitsDouble || number.double != nil else { return false }
        tally.match()
        wholeCountMin = min(wholeCountMin, Int(number.wholeCount))
        wholeCountMax = max(wholeCountMax, Int(number.wholeCount))
        magnitudeMax = max(magnitudeMax, Int(number.digitCount) &- Int(number.scale))
        if number.scale > 0 {
            (hasFraction, hasProvenFraction) = (true, true)
            scaleMax = max(scaleMax, Int(number.scale))
        }
        return true
    }

    mutating func add(_ number: WrittenNumber) {
        tally.match()
        if number.isPadded || number.hasPlus && number.isInteger { hasCodes = true }
        groupSeparator = max(groupSeparator, number.groupSeparator)
        wholeCountMin = min(wholeCountMin, number.wholeCount)
        wholeCountMax = max(wholeCountMax, number.wholeCount)
        magnitudeMax = max(magnitudeMax, number.magnitude)
        if number.isInteger {
            if number.digitCount > 18, number.int64 == nil { fitsInt64 = false }
        } else {
            hasFraction = true
            if number.special != nil { hasSpecial = true }
            if number.hasBareExponent { hasBareExponents = true } else { hasProvenFraction = true }
            scaleMax = max(scaleMax, 0 &- number.exponent)
        }
        if fitsDouble, !number.isExactDouble { fitsDouble = false }
    }

    mutating func merge(_ other: NumberProfile) {
        tally.merge(other.tally)
        hasFraction = hasFraction || other.hasFraction
        hasSpecial = hasSpecial || other.hasSpecial
        hasBareExponents = hasBareExponents || other.hasBareExponents
        hasProvenFraction = hasProvenFraction || other.hasProvenFraction
        groupSeparator = max(groupSeparator, other.groupSeparator)
        hasCodes = hasCodes || other.hasCodes
        fitsInt64 = fitsInt64 && other.fitsInt64
        fitsDouble = fitsDouble && other.fitsDouble
        wholeCountMin = min(wholeCountMin, other.wholeCountMin)
        wholeCountMax = max(wholeCountMax, other.wholeCountMax)
        magnitudeMax = max(magnitudeMax, other.magnitudeMax)
        scaleMax = max(scaleMax, other.scaleMax)
    }

    /// The first of `int64`, `float64` and `decimal128` that holds all values exactly.
    var type: ArrowType? {
        if hasCodes { return nil }
        if hasFraction ? fitsDouble : fitsInt64 { return hasFraction ? .float64 : .int64 }
        guard !hasSpecial, magnitudeMax + scaleMax <= 38 else { return nil }
        return .decimal128(precision: 38, scale: scaleMax)
    }
}

/// What the values of a column are if they are read as dates and timestamps.
struct DateProfile: Sendable {
    var tally = Tally()
    /// The separator of dates whose day and month may be swapped; 0 if there are none.
    private(set) var ambiguousSeparator: UInt8 = 0
    private(set) var orders: DateOrderEvidence = DateOrderEvidence()
    private(set) var hasShortYears = false
    private(set) var hasTimes = false
    private(set) var hasOffsets = false
    private(set) var lacksOffsets = false
    private(set) var hasNanoseconds = false
    private(set) var fitsNanoseconds = true

    /// False, without any effect, if the date doesn't exist.
    @inline(__always)
    mutating func add(_ date: WrittenDate, _ bytes: Bytes, at place: Place) -> Bool {
        if date.ambiguousSeparator == 0 {
            guard date.isValid(.dayFirst), date.year >= 0, date.year <= 9999 else { return false }
        } else {
            guard orders.add(date, bytes, at: place) else { return false }
            ambiguousSeparator = date.ambiguousSeparator
            hasShortYears = hasShortYears || date.hasShortYear
        }
        tally.match()
        if date.offset == nil { lacksOffsets = true } else { hasOffsets = true }
        if date.year < 1678 || date.year > 2261 { fitsNanoseconds = false }
        if let time = date.time {
            hasTimes = true
            if time % 1000 != 0 { hasNanoseconds = true }
        }
        return true
    }

    @inline(__always)
    mutating func add(_ timestamp: PlainTimestamp) {
        tally.match()
        hasTimes = true
        if timestamp.isUTC { hasOffsets = true } else { lacksOffsets = true }
        if timestamp.year < 1678 || timestamp.year > 2261 { fitsNanoseconds = false }
        if timestamp.time % 1000 != 0 { hasNanoseconds = true }
    }

    mutating func merge(_ other: DateProfile) {
        tally.merge(other.tally)
        ambiguousSeparator = max(ambiguousSeparator, other.ambiguousSeparator)
        orders.merge(other.orders)
        hasShortYears = hasShortYears || other.hasShortYears
        hasTimes = hasTimes || other.hasTimes
        hasOffsets = hasOffsets || other.hasOffsets
        lacksOffsets = lacksOffsets || other.lacksOffsets
        hasNanoseconds = hasNanoseconds || other.hasNanoseconds
        fitsNanoseconds = fitsNanoseconds && other.fitsNanoseconds
    }
}

/// A summary of all values of a column, of constant size, from which `ColumnPlanner` decides how to read them.
///
/// The profiles of chunks and of files merge, so they are computed in parallel and decide together.
struct ColumnProfile: Sendable {
    /// The kinds of values that are still tested.
    private enum Candidates {
        case several, none, timestamps
        /// With a decimal point, and with either mark.
        case pointNumbers, numbers
    }

    private var candidates = Candidates.several
    /// The values that are neither null nor blank.
    private(set) var valueCount = 0
    private(set) var firstPlace: Place?
    private(set) var point = NumberProfile()
    private(set) var comma = NumberProfile()
    private(set) var dates = DateProfile()
    private(set) var times = Tally()
    private(set) var hasNanosecondTimes = false
    private(set) var bools = Tally()
    /// Words such as `NA`, which no tally counts.
    private(set) var markers: NullMarkers = NullMarkers()
    private(set) var firstMarker: Tally.Miss?
    /// Whether some value looks like a date, but doesn't exist in the specified format.
    private(set) var contradictsDateFormat: Bool = false

    /// False once the column can only hold strings.
    var isOpen: Bool { candidates != .none }

    @inline(__always)
    mutating func add(_ bytes: Bytes, at place: Place, datePatterns: [DatePattern]) {
        valueCount &+= 1
        guard isOpen else {
            // The table may have a type that is never inferred, such as an interval.
            _ = markers.add(bytes)
            return
        }
        guard !addPlain(bytes) else { return }
        addWritten(bytes, at: place, datePatterns)
    }

    /// False, without any effect, unless the value is in the usual form of the only remaining kind.
    private mutating func addPlain(_ bytes: Bytes) -> Bool {
        switch candidates {
        case .several, .none: return false
        case .timestamps:
            guard let timestamp = PlainTimestamp(bytes) else { return false }
            dates.add(timestamp)
            return true
        case .pointNumbers, .numbers:
            guard let number = PlainNumber(bytes) else { return false }
            guard candidates == .numbers else { return point.add(number) }
            // Only an integer has the same value with either mark. Both profiles must accept it, or neither.
            guard number.scale == 0,
                number.digitCount <= 15 || !point.fitsDouble && !comma.fitsDouble
            else { return false }
            return point.add(number) && comma.add(number)
        }
    }

    private mutating func updateCandidates(hasPatterns: Bool) {
        guard !times.isOpen, !bools.isOpen else { return }
        candidates =
            switch (point.tally.isOpen, comma.tally.isOpen, dates.tally.isOpen) {
            case (false, false, false): .none
            case (true, false, false): .pointNumbers
            case (true, true, false): .numbers
            case (false, false, true) where !hasPatterns: .timestamps
            default: .several
            }
    }

    @inline(never)
    private mutating func addWritten(_ bytes: Bytes, at place: Place, _ datePatterns: [DatePattern])
    {
        if firstPlace == nil { firstPlace = place }
        defer { updateCandidates(hasPatterns: !datePatterns.isEmpty) }
        if markers.add(bytes) {
            if firstMarker == nil {
                firstMarker = Tally.Miss(place: place, shown: bytes.shown, precedingMatchCount: 0)
            }
            return
        }
        var isPlainInteger = false
        if point.tally.isOpen {
            if let number = WrittenNumber(bytes, mark: .point) {
                point.add(number)
                isPlainInteger = number.isInteger && number.groupSeparator == 0
                if isPlainInteger, comma.tally.isOpen { comma.add(number) }
            } else {
                point.tally.miss(bytes, at: place)
            }
        }
        if !isPlainInteger, comma.tally.isOpen { addWithDecimalComma(bytes, at: place) }
        if dates.tally.isOpen { addDate(bytes, at: place, datePatterns) }
        if times.isOpen { addTime(bytes, at: place) }
        if bools.isOpen { addBool(bytes, at: place) }
    }

    private mutating func addWithDecimalComma(_ bytes: Bytes, at place: Place) {
        guard let number = WrittenNumber(bytes, mark: .comma) else {
            return comma.tally.miss(bytes, at: place)
        }
        comma.add(number)
    }

    private mutating func addDate(_ bytes: Bytes, at place: Place, _ patterns: [DatePattern]) {
        if let date = patterns.date(bytes), dates.add(date, bytes, at: place) { return }
        // A column of numbers can have infinities too, so they are no evidence for or against dates.
        guard InfiniteTime(bytes) == nil else { return }
        if !patterns.isEmpty, WrittenDate(bytes) != nil { contradictsDateFormat = true }
        dates.tally.miss(bytes, at: place)
    }

    private mutating func addTime(_ bytes: Bytes, at place: Place) {
        var cursor = ByteCursor(bytes)
        // 1:30 is more often a ratio or a duration.
        guard bytes.count > 4, let time = cursor.timeOfDay(), cursor.isAtEnd else {
            return times.miss(bytes, at: place)
        }
        times.match()
        if time % 1000 != 0 { hasNanosecondTimes = true }
    }

    private mutating func addBool(_ bytes: Bytes, at place: Place) {
        if bytes.spells("true") || bytes.spells("false") {
            bools.match()
        } else {
            bools.miss(bytes, at: place)
        }
    }

    /// - Parameter other: the profile of later values.
    mutating func merge(_ other: ColumnProfile) {
        valueCount += other.valueCount
        firstPlace = firstPlace ?? other.firstPlace
        point.merge(other.point)
        comma.merge(other.comma)
        dates.merge(other.dates)
        times.merge(other.times)
        hasNanosecondTimes = hasNanosecondTimes || other.hasNanosecondTimes
        bools.merge(other.bools)
        markers.merge(other.markers)
        firstMarker = firstMarker ?? other.firstMarker
        contradictsDateFormat = contradictsDateFormat || other.contradictsDateFormat
    }
}
