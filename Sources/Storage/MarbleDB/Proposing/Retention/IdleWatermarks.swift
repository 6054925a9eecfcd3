import NIOCore

extension Catalog {
    /// The commands that advance the watermarks of idle tables by the clock.
    ///
    /// - Parameter period: how long the cluster has accepted writes.
    func idleAdvances(at now: CommitTime, availableFor period: Duration) -> [ByteBuffer] {
        watermarks.sorted { $0.key < $1.key }.compactMap { name, watermark in
            guard let table = byName[name], let rule = table.options.watermark,
                !StagingTable.isName(name), period >= rule.idleAfter ?? .zero,
                let time = watermark.idleTime(at: now, by: rule, positions: positions),
                // Each advance is a log entry, and only windows need a precise one.
                hasWindows(on: name)
                    || time.duration(since: watermark.highest ?? .beginning) >= .seconds(5)
            else { return nil }
            return CommandEncoder.advanceWatermark(id: table.writeID, to: time)
        }
    }
}
