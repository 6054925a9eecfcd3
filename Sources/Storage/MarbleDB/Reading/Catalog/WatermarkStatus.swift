/// A table's watermark, and what holds it back.
package struct WatermarkStatus: Sendable {
    package let table: String
    package let rule: WatermarkRule
    package let watermark: Watermark
    /// For people.
    package let holder: String

    fileprivate init(
        table: String, rule: WatermarkRule, watermark: Watermark, positions: NamedPositions,
        mayRead: (String) -> Bool
    ) {
        (self.table, self.rule, self.watermark) = (table, rule, watermark)
        let lowest = watermark.lowestBound(in: positions)
        // A producer that has stopped also keeps the clock from advancing an idle table.
        if let (producer, bound) = lowest, let highest = watermark.highest,
            bound.time < highest || rule.idleAfter != nil && bound.time == highest
        {
            let detail = bound.detail.isEmpty ? "" : ": \(bound.detail.prefix(200))"
            holder = mayRead(producer) ? "position \(producer)\(detail)" : "a producer's position"
        } else if watermark.aheadAt == watermark.writtenAt {
            holder = "rows too far ahead"
        } else {
            holder = watermark.highest == nil ? "no rows" : "no later rows"
        }
    }
}

/// How the watermarks of a view's streams affect it.
package struct StreamStatus: Sendable {
    /// The stream with the lowest watermark.
    package let slowest: String
    /// For how long rows have arrived without advancing that watermark.
    package let stall: Duration
    /// When a stream last had a row that was too far ahead.
    package let aheadAt: CommitTime?
}

extension SharedCatalog {
    /// By the names of the tables.
    ///
    /// - Parameter mayRead: whether the caller may read a table or a position.
    package func watermarkStatuses(mayRead: (String) -> Bool) -> [WatermarkStatus] {
        let catalog = current
        return catalog.watermarks.sorted { $0.key < $1.key }.compactMap { name, watermark in
            guard !StagingTable.isName(name), mayRead(name),
                let rule = catalog.byName[name]?.options.watermark
            else { return nil }
            return WatermarkStatus(
                table: name, rule: rule, watermark: watermark, positions: catalog.positions,
                mayRead: mayRead)
        }
    }

    /// Nil unless the view follows watermarks.
    package func streamStatus(of view: MaterializedView) -> StreamStatus? {
        let all = watermarks
        let streams = view.streams.compactMap { stream in
            all[stream.table].map { (table: stream.table, watermark: $0) }
        }
        guard
            let slowest = streams.min(by: {
                $0.watermark.time ?? .beginning < $1.watermark.time ?? .beginning
            }),
            let written = streams.map(\.watermark.writtenAt).max()
        else { return nil }
        let since =
            slowest.watermark.stalledSince
            ?? max(slowest.watermark.advancedAt ?? .beginning, slowest.watermark.writtenAt)
        return StreamStatus(
            slowest: slowest.table, stall: max(written.duration(since: since), .zero),
            aheadAt: streams.compactMap(\.watermark.aheadAt).max())
    }
}
