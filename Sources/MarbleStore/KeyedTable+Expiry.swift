import Synchronization

/// Removing expired rows, and files without live rows.
extension KeyedTable {
    package func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int {
        let before: TableCapture = capture()
        let survivors: [(place: Int, chunk: RowChunk)] = try before.survivors(of: expiry)
        guard !survivors.isEmpty else { return 0 }
        for (place, chunk) in survivors where chunk.level != .sealed {
            guard let old = before.chunks[place] else { continue }
            // The index leads to these rows until later changes have cleared it.
            var rows: RowSet = stale.rows[UInt32(place)] ?? RowSet(rowCount: chunk.rowCount)
            for row in chunk.deaths(since: old) { rows.insert(row) }
            stale.rows[UInt32(place)] = rows
            let half: Int = chunk.rowCount / 2
            if chunk.level == .full, old.liveCount > half, chunk.liveCount <= half {
                hollow.append(UInt32(place))
            }
        }
        return content.withLock { content in
            content.version = version
            return content.expire(to: survivors)
        }
    }

    package var holdsDeadRows: Bool {
        staged == nil && (!hollow.isEmpty || !stale.isEmpty || capture().hasDeadFiles)
    }

    package func releaseDeadRows() {
        // A staged change remembers rows by their places.
        guard staged == nil else { return }
        tidyUp()
        for (file, places) in content.withLock({ $0.removeDeadFiles() }) {
            for place in places { givePlaceBack(place) }
            unindexedKeys.files.removeAll { $0.file === file }
        }
    }
}
