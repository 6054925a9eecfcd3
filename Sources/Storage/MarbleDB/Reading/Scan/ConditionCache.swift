import MarbleArrow
import MarbleQuery
import NIOConcurrencyHelpers

/// The conditions of reads, by their texts: a program asks the same with other parameters.
final class ConditionCache: Sendable {
    private static let countMax = 1000
    /// Longer ones are rarely repeated.
    private static let textByteCountMax = 1000

    private let conditions = NIOLockedValueBox<[ExactText: ParsedCondition]>([:])

    /// Binds a ticket's `where` and `params` to a table's columns; nil if it has no condition.
    func bind(
        _ text: String?, parameters: [ScanParameter], to schema: ArrowSchema, table: String
    ) throws(DatabaseError) -> RowCondition? {
        guard let text else {
            guard parameters.isEmpty else {
                throw DatabaseError(
                    .invalidArgument, "\"params\" in the ticket needs a \"where\" that uses them")
            }
            return nil
        }
        do throws(QueryError) {
            return try RowCondition(
                condition(text), parameters: parameters.map(\.value), schema: schema)
        } catch {
            throw DatabaseError(
                .invalidArgument, "\"where\" for table \"\(table)\": \(error.message)")
        }
    }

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
