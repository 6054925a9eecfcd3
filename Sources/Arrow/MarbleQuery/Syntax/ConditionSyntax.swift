/// A condition as it is written, before anything is known of the table: a tree.
///
/// What has a `not` of its own in SQL (`not in`, `is not null`) is the `not` of the rest.
struct ConditionSyntax: Sendable {
    indirect enum Kind: Sendable {
        case column(name: String, isQuoted: Bool)
        case literal(LiteralSyntax)
        /// Counted from 1.
        case parameter(Int)
        case not(ConditionSyntax)
        /// Joined with `and`.
        case all([ConditionSyntax])
        /// Joined with `or`.
        case any([ConditionSyntax])
        case comparison(ConditionSyntax, ValueOrders, ConditionSyntax)
        case isNull(ConditionSyntax)
        case isTruth(ConditionSyntax, Bool)
        case isNotDistinct(ConditionSyntax, ConditionSyntax)
        case isIn(ConditionSyntax, [ConditionSyntax])
        case between(ConditionSyntax, ConditionSyntax, ConditionSyntax)
        case like(
            ConditionSyntax, pattern: ConditionSyntax, escape: ConditionSyntax?, ignoresCase: Bool)
        case match(TextMatch, ConditionSyntax, ConditionSyntax)
    }

    let kind: Kind
    /// The byte of the text that it begins at.
    let offset: Int

    init(_ kind: Kind, at offset: Int) {
        self.kind = kind
        self.offset = offset
    }
}

/// A value as it is written.
enum LiteralSyntax: Sendable, Equatable {
    case null
    case bool(Bool)
    /// With its sign.
    case number(String)
    case text(String)
    case bytes([UInt8])
    case date(String)
    case time(String)
    case timestamp(String)
}

/// The functions that look for a text in another one.
enum TextMatch: String, Sendable, CaseIterable {
    case startsWith = "starts_with"
    case endsWith = "ends_with"
    case contains
}
