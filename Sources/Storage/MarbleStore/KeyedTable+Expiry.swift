import Synchronization

/// Removing expired rows, and files without live rows.
extension KeyedTable {
    package func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int {
        let survivors: [(place: Int, chunk: RowChunk)] = try capture().survivors(of: expiry)
        guard !survivors.isEmpty else { return 0 }
        unindexRows(missingFrom: survivors)
        return content.withLock { content in
            content.version = version
            return content.expire(to: survivors)
        }
    }

    /// Prepares for replacing chunks with those that have fewer live rows.
    func unindexRows(missingFrom survivors: [(place: Int, chunk: RowChunk)]) {
        let before: TableCapture = capture()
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
