import MarbleArrow
import MarbleQuery
import NIOConcurrencyHelpers

/// The conditions of reads, by their texts: a program asks the same with other parameters.
final class ConditionCache: Sendable {
    private static let countMax = 1000
    /// Longer ones are rarely repeated.
    private static let textByteCountMax = 1000

    private let conditions = NIOLockedValueBox<[ExactText: ParsedCondition]>([:])

    func condition(_ text: String) throws(QueryError) -> ParsedCondition {
        if let known = conditions.withLockedValue({ $0[text.exact] }) { return known }
        let parsed = try ParsedCondition(text)
        guard text.utf8.count <= Self.textByteCountMax else { return parsed }
        conditions.withLockedValue { conditions in
            if conditions.count >= Self.countMax { conditions.removeAll() }
            conditions[text.exact] = parsed
        }
        return parsed
    }
}
