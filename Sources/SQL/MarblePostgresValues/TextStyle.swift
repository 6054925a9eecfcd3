internal import Foundation
package import MarbleArrow
internal import MarbleQuery

/// The settings on which the text of a value depends.
package struct TextStyle: Sendable, Equatable {
    /// Nil for UTC.
    package var timeZone: String?

    package var hasISOIntervals: Bool = false
    /// In the dialect `postgresql`, JSON is `jsonb`, and nanoseconds are truncated in both formats.
    package var hasPostgresMeaning: Bool = false

    package init(timeZone: String? = nil) { self.timeZone = timeZone }

    /// Gives columns the types that the client is told.
    ///
    /// - Parameter jsonColumns: the positions of those that are `json` in every dialect.
    package func reported(_ schema: ArrowSchema, jsonColumns: [Int] = []) -> ArrowSchema {
        guard hasPostgresMeaning else { return schema }
        var fields: [ArrowField] = schema.fields
        let kept: Set<Int> = Set(jsonColumns)
        for (position, field) in fields.enumerated() {
            let kind = ValueKind(field)
            guard (kind == .array ? ValueKind(field.leaf) : kind) == .json else { continue }
            let type: PostgresType = kept.contains(position) ? .json : .jsonb
            let column = (kind == .array ? type.array : type).column(named: field.name)
            fields[position].type = column.type
            for key in [PostgresType.variantKey, DeclaredType.metadataKey] {
                fields[position].metadata[key] = column.metadata[key]
            }
        }
        return ArrowSchema(fields, metadata: schema.metadata)
    }
}

/// The offsets of a time zone, by the rules that Foundation bundles. All times are seconds since 1970.
struct ZoneRules: Sendable {
    /// Nil for UTC.
    private var zone: TimeZone?
    /// A span without a transition.
    private var recent: (span: Range<Int64>, offset: Int64) = (0..<0, 0)

    static let utc = ZoneRules()
    /// The calendar, and with it the latest rule, repeats after 400 years.
    private static let cycle: Int64 = 146_097 * 86_400

    private init() {}

    /// Nil for an unknown zone.
    init?(_ name: String?) {
        guard let name, name != "UTC" else { return }
        guard let zone = TimeZone(identifier: name) else { return nil }
        self.zone = zone
    }

    var isUTC: Bool { zone == nil }

    mutating func offset(at instant: Int64) -> Int64 {
        guard let zone else { return 0 }
        let time =
            instant > Self.cycle ? Self.cycle + instant % Self.cycle : max(instant, -Self.cycle)
        if recent.span.contains(time) { return recent.offset }
        func lookUp(_ time: Int64) -> Int64 {
            Int64(zone.secondsFromGMT(for: Date(timeIntervalSince1970: Double(time))))
        }
        // No zone has changed its offset and changed it back within four days.
        let span = time - 2 * 86_400..<time + 2 * 86_400
        let offset = lookUp(span.lowerBound)
        guard offset == lookUp(span.upperBound) else { return lookUp(time) }
        recent = (span, offset)
        return offset
    }

    /// As in PostgreSQL, a repeated time has the offset after the transition, and a skipped time the one before it.
    mutating func offset(ofLocal time: Int64) -> Int64 {
        let later = offset(at: time + 86_400)
        return offset(at: time - later) == later ? later : offset(at: time - 86_400)
    }
}
