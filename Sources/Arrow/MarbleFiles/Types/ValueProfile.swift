/// The profile of a column whose values may be nested. It belongs to one task at a time.
final class ValueProfile: @unchecked Sendable {
    /// An object with more distinct keys is a map, unless it is a row.
    static let fieldCountMax = 200

    var scalars = ColumnProfile()
    /// Those of the scalars' markers that may be read as null. Only CSV has them: other formats have syntax for null.
    var nulls: NullMarkers = NullMarkers()
    /// Whether the values come from JSON, which has syntax for numbers and null.
    var isJSON = false
    /// Whether there are JSON strings, which are never inferred to be numbers or booleans.
    var hasStrings = false
    var hasBlankStrings = false
    var stringCount: Int = 0
    /// The first JSON string, and the first JSON number or boolean.
    var firstString: Tally.Miss?
    var firstLiteral: Tally.Miss?
    /// Whether CSV fields were separated by commas, which makes a decimal comma unlikely.
    var isCommaSeparated = false
    /// The number of JSON values other than null.
    var jsonCount = 0
    /// The items of all arrays; nil if there is no array.
    var items: ValueProfile?
    var hasObjects = false
    /// The members of all objects, in order of first appearance.
    private(set) var fields: [(name: String, profile: ValueProfile)] = []
    private var positions: [[UInt8]: Int] = [:]
    /// The members of all objects together, once there are too many for `fields`.
    private(set) var mapValues: ValueProfile?
    /// The last object in which this member occurred, for finding duplicate keys.
    var lastObjectOffset = -1
    private let isRow: Bool

    init(isRow: Bool = false) { self.isRow = isRow }

    var isEmpty: Bool { scalars.valueCount == 0 && jsonCount == 0 }

    /// The profile of a member, which is created if the key is new.
    func member(_ key: [UInt8]) -> ValueProfile {
        if let mapValues { return mapValues }
        if let position = positions[key] { return fields[position].profile }
        guard isRow || fields.count < Self.fieldCountMax else { return collapse() }
        let profile = ValueProfile()
        positions[key] = fields.count
        fields.append((String(decoding: key, as: UTF8.self), profile))
        return profile
    }

    /// The members of all objects together, as the values of a map.
    var allMembers: ValueProfile {
        if let mapValues { return mapValues }
        let values = ValueProfile()
        for field in fields { values.merge(field.profile) }
        return values
    }

    private func collapse() -> ValueProfile {
        let values = allMembers
        (fields, positions, mapValues) = ([], [:], values)
        return values
    }

    /// - Parameter other: the profile of later values.
    func merge(_ other: ValueProfile) {
        scalars.merge(other.scalars)
        nulls.merge(other.nulls)
        isJSON = isJSON || other.isJSON
        hasStrings = hasStrings || other.hasStrings
        hasBlankStrings = hasBlankStrings || other.hasBlankStrings
        isCommaSeparated = isCommaSeparated || other.isCommaSeparated
        jsonCount += other.jsonCount
        stringCount += other.stringCount
        (firstString, firstLiteral) = (
            firstString ?? other.firstString, firstLiteral ?? other.firstLiteral
        )
        hasObjects = hasObjects || other.hasObjects
        if let others = other.items {
            items = items ?? ValueProfile()
            items?.merge(others)
        }
        if let values = other.mapValues { collapse().merge(values) }
        for field in other.fields { member(Array(field.name.utf8)).merge(field.profile) }
    }
}
