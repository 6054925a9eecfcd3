internal import MarbleDB
internal import MarbleRaft

/// Checks that watermarks depend only on the log, and that no row from the far future advances one.
struct WatermarkChecker {
    /// What the first node had after an entry, by table.
    private var states: [RaftIndex: [String: Watermark]] = [:]

    /// Returns the violation, if there is one.
    mutating func check(_ catalog: SharedCatalog, at index: RaftIndex, count: (String) -> Void)
        -> String?
    {
        let all = catalog.watermarks
        if let first = states.updateValue(all, forKey: index) {
            guard first == all else {
                return "entry \(index) leaves the watermarks \([first, all]) on different nodes"
            }
            if all.values.contains(where: { $0.time != nil }) { count("compared watermarks") }
        }
        for (table, own) in all.sorted(by: { $0.key < $1.key }) {
            if own.aheadCount > 0 { count("watermarks with rows ahead") }
            if own.highest?.microseconds ?? 0 >= ModelRow.time(ofStep: 0) {
                return "a row from the future has advanced the watermark of table \(table)"
            }
        }
        return nil
    }
}
