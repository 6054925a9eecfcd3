internal import MarbleArrow
internal import MarblePostgresValues
internal import MarbleSQLSyntax

/// The rows of a cursor that one `FETCH` or `MOVE` covers.
final class CursorRows: RowSource {
    let cursor: Portal
    /// The cursor's positions before the first row and after the last.
    private let range: Range<Int>

    init(_ cursor: Portal, _ direction: SessionStatement.Direction, isMove: Bool) throws {
        self.cursor = cursor
        let position = cursor.position
        let (distance, isSingle): (Int, Bool) =
            switch direction {
            case .forward(let count): (count ?? .max, false)
            case .relative(let row): (row, true)
            case .absolute(let row): (row - position, true)
            case .backward: (-1, true)
            }
        // A distance of 0 fetches the current row again.
        guard distance > 0 || distance == 0 && (isMove || position == 0) else {
            throw WireError(
                .objectNotInPrerequisiteState, "cursor can only scan forward; declare it again")
        }
        if distance < .max { try (cursor.rows as? Subscription)?.checkFetch(rowCount: distance) }
        let end = position + min(distance, .max - position)
        range = (isSingle && distance > 0 ? end - 1 : position)..<end
    }

    func fetch(rowCountMax: Int?, _ take: (ArrowRecordBatch) async throws -> Void) async throws
        -> Bool
    {
        while cursor.position < range.lowerBound {
            let count = range.lowerBound - cursor.position
            if try await cursor.fetch(rowCountMax: count, { _ in }) { return true }
        }
        let start = cursor.position
        let count = min(rowCountMax ?? .max, range.upperBound - start)
        guard count > 0 else { return true }
        // A subscription pauses after each commit. Clients take fewer rows than they have requested for the end.
        while try await !cursor.fetch(rowCountMax: start + count - cursor.position, take) {
            let missing = start + count - cursor.position
            if missing == 0 { return cursor.position == range.upperBound }
            if range.upperBound == .max { break }
            try (cursor.rows as? Subscription)?.fill(rowCount: missing)
        }
        return true
    }
}
