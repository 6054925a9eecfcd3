import MarbleArrow
package import MarbleRaft
import Synchronization

extension Database {
    /// Subscribes to what is written to a table, up to where it gets other columns than it has after `index`.
    ///
    /// - Parameters:
    ///   - columns: those wanted, in this order; nil for all.
    ///   - index: the entry of the log after which the changes begin; 0 for the table's beginning, nil for now.
    /// - Throws: `notFound` if there is no such table, `invalidArgument` for columns that it doesn't have.
    package func subscribe(
        to name: String, columns: [String]?, after index: RaftIndex?
    ) throws(DatabaseError) -> ChangeSubscription {
        // Nothing is applied meanwhile: a table that went before the feed knows of the subscription would never end it.
        let result = applying.withLock { _ in
            Result { () throws(DatabaseError) in
                let table = try catalog.find(name)
                let former = index.flatMap { changeFeed.former(of: table.writeID, after: $0) }
                let schema = former?.columns ?? table.schema
                let positions = try Self.positions(of: columns, in: table, schema: schema)
                return try ChangeSubscription(
                    to: table, id: former?.id ?? table.writeID,
                    columns: positions.map { schema.select($0) } ?? schema, after: index,
                    feed: changeFeed,
                    limit: configuration.scanLimit(columnCount: table.schema.fields.count + 2))
            }
        }
        return try result.get()
    }

    /// Changes about how much memory the newest changes may take that subscribers can go back to.
    package func setChangesLimit(byteCount: Int) {
        changeFeed.setLimit(byteCount: byteCount)
    }

    /// How many subscriptions there are.
    package var subscriptionCount: Int { changeFeed.subscriberCount }

    /// Ends all subscriptions, as the node stops.
    package func endSubscriptions(_ reason: String) {
        changeFeed.endAll(.interrupted(reason))
    }

}
