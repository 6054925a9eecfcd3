internal import Foundation
internal import MarbleArrow

/// What the user has specified about the values of all files.
struct ValueOptions: Sendable {
    var decimalMark: DecimalMark?
    var hasThousandsSeparator = false
    var datePatterns: [DatePattern] = []
    var timeZone: TimeZone?
    var epochUnit: ArrowTimeUnit?
    var roundsFloats = false
    var droppedMembers: DroppedMembers = .none
    /// Whether a field without a value is untyped, and refuses values until it has been given a type.
    var typesByValues: Bool = false
}

/// Decides the type of each column and how its values are written, and records every guess in `notes`.
///
/// It does no I/O: the profiles are its only evidence.
final class ColumnPlanner {
    /// A stray value after this many others is refused as a probable mistake, instead of making the column text.
    private static let establishedValueCount = 20_000

    /// Finding the line of a value takes a pass over its file, so only this many notes name one.
    private static let placeCountMax = 10

    private(set) var notes: [String] = []
    private var knownNotes: Set<String> = []
    private var placeCount = 0
    private let options: ValueOptions
    private let describe: (Place) -> String
    /// What columns that leave no doubt show. It resolves ambiguous columns if they all agree.
    private var provenOrders: DateOrderEvidence = DateOrderEvidence()
    private var provenMarks: Set<DecimalMark> = []

    /// - Parameter describe: names the file and line of a place.
    init(profiles: [ValueProfile], options: ValueOptions, describe: @escaping (Place) -> String) {
        self.options = options
        self.describe = describe
        for values in profiles.map(\.scalars) {
            if values.dates.tally.holds, !values.dates.hasShortYears {
                provenOrders.merge(values.dates.orders)
            }
            // Groups without a fraction prove nothing: 192.168.100.200 has them too.
            let numbers = values.point.tally.holds ? values.point : values.comma
            if values.point.tally.holds != values.comma.tally.holds, numbers.hasFraction {
                provenMarks.insert(values.point.tally.holds ? .point : .comma)
            }
        }
    }

    private func note(_ name: String, _ text: String) {
        let note = "column \(name.quoted) \(text)"
        if knownNotes.insert(note).inserted { notes.append(note) }
    }

    private func noteString(_ name: String, because miss: Tally.Miss, remedy: String = "") {
        placeCount += 1
        let place = placeCount <= Self.placeCountMax ? " (\(describe(miss.place)))" : ""
        note(name, "is a string column because of \(miss.shown)\(place)\(remedy)")
    }

    // MARK: Types

    /// The type that holds all values of a new column exactly.
    func infer(_ name: String, _ profile: ValueProfile) throws -> ArrowType {
        let hasScalars = profile.scalars.valueCount > 0 || profile.hasBlankStrings
        switch (hasScalars, profile.items, profile.hasObjects) {
        case (_, nil, false): return try inferScalar(name, profile) ?? .utf8
        case (false, let items?, false):
            guard !staysUntyped(items) else { return .list(ArrowField(untyped: "item")) }
            return .list(of: try infer(name + "[]", items))
        case (false, nil, true):
            if let values = profile.mapValues {
                note(name, "is a map: its objects have over \(ValueProfile.fieldCountMax) keys")
                return .map(key: .utf8, value: try infer(name + "[]", values))
            }
            guard !profile.fields.isEmpty else { return .utf8 }
            return .struct(
                try profile.fields.map {
                    staysUntyped($0.profile)
                        ? ArrowField(untyped: $0.name)
                        : ArrowField($0.name, try infer("\(name).\($0.name)", $0.profile))
                })
        default:
            note(
                name,
                "mixes kinds of JSON values; it is a string column, with arrays and objects in JSON"
            )
            return .utf8
        }
    }

    func staysUntyped(_ profile: ValueProfile) -> Bool { options.typesByValues && profile.isEmpty }

    private func inferScalar(_ name: String, _ profile: ValueProfile) throws -> ArrowType? {
        let values = profile.scalars
        if let string = profile.firstString, let literal = profile.firstLiteral {
            noteString(
                name, because: profile.stringCount * 2 <= profile.jsonCount ? string : literal)
            return nil
        }
        guard values.valueCount > 0, !profile.hasBlankStrings else { return nil }
        let numbers = profile.hasStrings ? [] : [values.point.tally, values.comma.tally]
        let others =
            [values.dates.tally, values.times] + (profile.hasStrings ? [] : [values.bools])
        guard (numbers + others).contains(where: \.holds) else {
            try explainText(name, numbers + others, isJSON: profile.isJSON)
            if values.contradictsDateFormat {
                note(
                    name,
                    "is a string column because not all of its dates match \(Wording.option("date-format"))"
                )
            } else if profile.nulls.count == values.valueCount, let marker = values.firstMarker {
                note(
                    name,
                    "is a string column because it has only values such as \(marker.shown); if they are "
                        + "missing numbers, specify \(Wording.csv("types={\(name.optionLiteral): 'DOUBLE'}"))"
                )
            }
            return nil
        }
        if let marker = values.firstMarker, profile.nulls.count < values.markers.count {
            let remedy =
                "; if it means null, specify \(Wording.csv("nullstr=['\(marker.shown.unquoted)', '']"))"
            noteString(name, because: marker, remedy: profile.isJSON ? "" : remedy)
            return nil
        }
        if values.dates.tally.holds { return try inferDate(name, profile) }
        if values.times.holds {
            return .time64(values.hasNanosecondTimes ? .nanosecond : .microsecond)
        }
        return values.bools.holds ? .bool : inferNumber(name, profile)
    }

    /// Reports the value that keeps a column from having the type of its other values.
    private func explainText(_ name: String, _ tallies: [Tally], isJSON: Bool) throws {
        guard let tally = tallies.filter(\.almostHolds).min(by: { $0.missCount < $1.missCount }),
            let miss = tally.firstMiss
        else { return }
        guard isJSON || miss.precedingMatchCount < Self.establishedValueCount else {
            throw FileError(
                "\(describe(miss.place)): column \(name.quoted) has \(miss.shown) after "
                    + "\(miss.precedingMatchCount) values of another type; correct it, or import the "
                    + "column as strings with \(Wording.csv("types={\(name.optionLiteral): 'VARCHAR'}"))"
            )
        }
        noteString(name, because: miss)
    }

    private func inferNumber(_ name: String, _ profile: ValueProfile) -> ArrowType? {
        let values = profile.scalars
        let mark = decimalMark(profile)
        let numbers = mark == .comma ? values.comma : values.point
        let isStated = options.decimalMark != nil || options.hasThousandsSeparator
        let isPlain = mark == .point && numbers.groupSeparator == 0
        // 192.168.100.200 and 555 123 456 are not numbers, and "1,2" in a comma-separated file is often a list.
        let isDoubtful =
            numbers.hasFraction
            ? mark == .comma && profile.isCommaSeparated && numbers.groupSeparator == 0
                && numbers.scaleMax < 2
            : numbers.groupSeparator != 0 && numbers.groupSeparator != 0x2C
                && numbers.wholeCountMin == numbers.wholeCountMax
                || numbers.groupSeparator == 0x2E
                    && provenMarks != [.comma]
        guard mark != nil, numbers.tally.holds, isStated || isPlain || !isDoubtful else {
            note(
                name,
                "is a string column; if it holds numbers, specify \(Wording.csv("decimal_separator=','")) or \"thousands=','\""
            )
            return nil
        }
        guard profile.isJSON || isStated || !numbers.hasBareExponents || numbers.hasProvenFraction
        else {
            note(
                name,
                "is a string column because values such as 12E3 can be codes; if they are numbers, "
                    + "specify \(Wording.csv("types={\(name.optionLiteral): 'DOUBLE'}"))")
            return nil
        }
        if numbers.type == nil {
            let cause =
                numbers.hasCodes ? "leading zeros or plus signs" : "more digits than a number holds"
            note(name, "is a string column because its values have \(cause)")
        }
        return numbers.type
    }

    private func inferDate(_ name: String, _ profile: ValueProfile) throws -> ArrowType? {
        let dates = profile.scalars.dates
        if dates.hasShortYears {
            let formats: String = Self.formats(
                dates.ambiguousSeparator, "%y", dates.orders.provenOrder)
            let remedy =
                "specify their format, such as \(formats) (%y is the year, which may also come first)"
            guard profile.isJSON || !dates.orders.allowsBoth else {
                let place = profile.scalars.firstPlace.map { describe($0) + ": " } ?? ""
                throw FileError(
                    "\(place)the dates in column \(name.quoted) have years of two digits; \(remedy), "
                        + "or import them as strings with \(Wording.csv("types={\(name.optionLiteral): 'VARCHAR'}"))"
                )
            }
            note(name, "is a string column; if it holds dates with years of two digits, \(remedy)")
            return nil
        }
        guard !dates.orders.isContradictory else {
            note(
                name,
                "is a string column because some dates have the day first and others the month")
            return nil
        }
        guard dates.hasTimes else { return .date32 }
        guard dates.fitsNanoseconds || !dates.hasNanoseconds else {
            note(
                name, "is a string column because nanoseconds can be stored only from 1678 to 2261")
            return nil
        }
        let hasZone = dates.hasOffsets || options.timeZone != nil
        return .timestamp(
            dates.hasNanoseconds ? .nanosecond : .microsecond, timezone: hasZone ? "UTC" : nil)
    }

    /// Whether the profile proves that `reader` accepts every value for this type, so that no trial run is needed.
    func isProven(_ type: ArrowType, _ profile: ValueProfile) -> Bool {
        if type.isText { return true }
        if case .timestamp(_, .some) = type, options.timeZone != nil { return false }
        let silent = ColumnPlanner(profiles: [], options: options) { _ in "" }
        (silent.provenOrders, silent.provenMarks) = (provenOrders, provenMarks)
        return !type.isNested && (try? silent.infer("", profile)) == type
    }

    // MARK: Conventions

    /// The reader of a column, whether its type was inferred or is given.
    ///
    /// - Parameter isCast: whether the user named the type, which permits rounding and dropping leading zeros.
    func reader(
        _ name: String, _ target: ArrowField, _ profile: ValueProfile?, isCast: Bool = false
    ) throws -> ValueReader {
        let type = target.type.valueType
        let profile = profile ?? ValueProfile()
        var conventions = ValueConventions(
            datePatterns: options.datePatterns, timeZone: options.timeZone,
            epochUnit: options.epochUnit, roundsFloats: options.roundsFloats || isCast,
            droppedMembers: options.droppedMembers,
            isHugeint: target.metadata["marble.sql_type"] == "HUGEINT")
        conventions.isUntyped = options.typesByValues && target.isUntyped
        if options.typesByValues || target.isUntyped { noteOtherKinds(name, target, profile) }
        switch type {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float16, .float32,
            .float64, .decimal32, .decimal64, .decimal128, .decimal256:
            planNumbers(name, profile, &conventions)
            let numbers = profile.scalars.point
            conventions.allowsLongPadding = isCast || numbers.wholeCountMin >= 4
            if numbers.hasCodes, !isCast {
                note(
                    name,
                    "has numbers, so it drops leading zeros and plus signs; codes need a VARCHAR column"
                )
            }
        case .date32, .date64, .timestamp: try planDates(name, type, profile.scalars, &conventions)
        default: break
        }
        return try ValueReader(type, conventions) { field in
            switch type {
            case .struct, .union:
                let member = profile.fields.first { $0.name == field.name }?.profile
                return try self.reader("\(name).\(field.name)", field, member)
            case .map:
                let isValue = field == type.valueFields.last
                return try self.reader(name + "[]", field, isValue ? profile.allMembers : nil)
            default: return try self.reader(name + "[]", field, profile.items)
            }
        }
    }

    /// Reports the JSON values that are converted to the kind of a column's earlier ones.
    private func noteOtherKinds(_ name: String, _ target: ArrowField, _ profile: ValueProfile) {
        guard profile.isJSON, target.metadata["marble.sql_type"] == nil, target.extensionName == nil
        else { return }
        let (type, values) = (target.type.valueType, profile.scalars)
        if type.isText {
            guard profile.firstLiteral != nil || profile.hasObjects || profile.items != nil else {
                return
            }
            note(
                name,
                "is a string column, so it stores numbers, booleans, arrays and objects as their JSON text"
            )
        } else if profile.hasStrings, !values.dates.tally.holds, !values.times.holds {
            note(name, "is \(type.isNested ? "nested" : "\(type)"), so its strings are converted")
        } else if type == .bool, !values.bools.holds, values.valueCount > 0 {
            note(name, "is \(type), so its numbers are converted")
        }
    }

    /// The markers that are null in a column of this type.
    func nulls(_ name: String, _ type: ArrowType, _ profile: ValueProfile?) -> NullMarkers {
        if case .fixedSizeBinary(let width) = type, width < 8 { return NullMarkers() }
        guard let nulls = profile?.nulls, !nulls.isEmpty, !type.isVariableLength else {
            return NullMarkers()
        }
        let list: String = nulls.occurrences.map {
            "\($0.text.optionLiteral) (\($0.count.counting("value")))"
        }
        .joined(separator: ", ")
        note(name, "is read with null for \(list); \(Wording.csv("nullstr=''")) disables this")
        return nulls
    }

    /// Nil if the values are different numbers with either mark, and nothing shows which is meant.
    private func decimalMark(_ profile: ValueProfile) -> DecimalMark? {
        let (point, comma) = (profile.scalars.point, profile.scalars.comma)
        if profile.isJSON, !profile.hasStrings { return .point }
        if let mark = options.decimalMark { return mark }
        guard point.tally.missCount == comma.tally.missCount else {
            return point.tally.missCount < comma.tally.missCount ? .point : .comma
        }
        // Only values such as 1.234 or 1,234 can be read both ways.
        guard point.hasFraction || comma.hasFraction else { return .point }
        if provenMarks.count == 1, !profile.isJSON {
            let isPlain = point.groupSeparator == 0 && profile.isCommaSeparated
            return isPlain ? .point : provenMarks.first
        }
        return point.groupSeparator == 0 ? .point : nil
    }

    private func planNumbers(
        _ name: String, _ profile: ValueProfile, _ conventions: inout ValueConventions
    ) {
        guard let mark = decimalMark(profile) else { return }
        conventions.decimalMark = mark
        let values = profile.scalars
        let numbers = mark == .comma ? values.comma : values.point
        conventions.allowsGroups = numbers.groupSeparator != 0
        guard options.decimalMark == nil else { return }
        let remedy =
            "\(Wording.csv("decimal_separator='\(mark == .comma ? "." : ",")'")) overrides this"
        if conventions.allowsGroups {
            let example = mark == .comma ? "1.234,5" : "1,234.5"
            note(name, "is read with thousands separators, as in \(example); \(remedy)")
        } else if mark == .comma {
            note(name, "is read with a decimal comma; \(remedy)")
        } else if values.comma.tally.holds, values.comma.groupSeparator != 0, provenMarks.isEmpty,
            !profile.isCommaSeparated, !profile.isJSON
        {
            note(name, "is read with a decimal point, not a thousands separator; \(remedy)")
        }
    }

    private func planDates(
        _ name: String, _ type: ArrowType, _ values: ColumnProfile,
        _ conventions: inout ValueConventions
    ) throws {
        let dates = values.dates
        if dates.ambiguousSeparator != 0, !dates.hasShortYears {
            conventions.dateOrder = try dateOrder(name, values)
        }
        var isTimestamp = false
        if case .timestamp(_, let zone) = type {
            isTimestamp = true
            if zone != nil, dates.lacksOffsets, options.timeZone == nil {
                note(
                    name,
                    "has times without an offset, which are read as UTC; see \(Wording.option("timezone"))"
                )
            } else if zone == nil, options.timeZone != nil {
                note(name, "has no time zone, so \(Wording.option("timezone")) doesn't apply to it")
            }
        }
        let numbers = values.point
        guard numbers.tally.holds, !dates.tally.holds, options.epochUnit == nil else { return }
        let digits = numbers.wholeCountMin...numbers.wholeCountMax
        if digits == 8...8 || digits == 14...14 {
            let format = digits == 8...8 ? "%Y%m%d" : "%Y%m%d%H%M%S"
            conventions.datePatterns.append(try DatePattern(format))
            note(name, "is read in the format \(format)")
        } else if isTimestamp, let unit = Self.epochUnit(digitCounts: digits) {
            conventions.epochUnit = unit
            note(
                name, "is read as Unix time in \(unit)s; \(Wording.option("epoch")) overrides this")
        }
    }

    /// The unit in which all numbers are times between 1973 and 2286.
    private static func epochUnit(digitCounts: ClosedRange<Int>) -> ArrowTimeUnit? {
        ArrowTimeUnit.allCases.first {
            digitCounts.lowerBound >= 9 + $0.fractionDigits
                && digitCounts.upperBound <= 10 + $0.fractionDigits
        }
    }

    /// The order of day and month; nil if it makes no difference.
    ///
    /// It is never guessed, because the next file could be read the other way.
    private func dateOrder(_ name: String, _ values: ColumnProfile) throws -> DateOrder? {
        let orders: DateOrderEvidence = values.dates.orders
        guard !orders.isContradictory else {
            throw FileError(
                "some dates in column \(name.quoted) have the day first and others the month; import "
                    + "files of each order separately, or find the dates to correct with "
                    + Self.formats(values.dates.ambiguousSeparator, "%Y"))
        }
        do throws(DateOrderEvidence.Doubt) {
            guard let order = try orders.order(among: provenOrders) else { return nil }
            let reason: String =
                orders.allowsBoth
                ? ", like the other columns; \(Wording.option("date-format")) overrides this" : ""
            note(name, "is read with the \(order == .dayFirst ? "day" : "month") first\(reason)")
            return order
        } catch {
            throw FileError(
                "\(describe(error.place)): column \(name.quoted) has \(error.shown), and the data doesn't "
                    + "show whether the month or the day comes first; specify "
                    + Self.formats(error.separator, "%Y"))
        }
    }

    /// The option for an order of day and month, or those for both.
    private static func formats(_ separator: UInt8, _ year: String, _ order: DateOrder? = nil)
        -> String
    {
        let orders: [DateOrder] = order.map { [$0] } ?? [.monthFirst, .dayFirst]
        return orders.map { order in
            let parts: [String] = order == .monthFirst ? ["%m", "%d", year] : ["%d", "%m", year]
            return Wording.option(
                "date-format", parts.joined(separator: String(Unicode.Scalar(separator))))
        }.joined(separator: " or ")
    }
}

extension String {
    fileprivate var unquoted: String { filter { $0 != "\"" }.replacing("\\\\", with: "\\") }
}
