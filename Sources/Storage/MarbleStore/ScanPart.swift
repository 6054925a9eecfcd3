import MarbleArrow

/// Some of a table's rows: what one of several reads gets that share a table out among them.
package enum ScanPart: Sendable, Equatable {
    /// Rows whose keys' bytes are at least `from` and less than `below`; nil: there is no such bound.
    case keys(from: [UInt8]?, below: [UInt8]?)
    /// The live rows at these places in the order of the log.
    case rows(Range<Int>)
}

extension TableCapture {
    /// Divides the rows into at most `count` parts of a similar size, in the order of their keys or of the log. They
    /// are the same rows in every replica's capture of the same moment.
    package func parts(_ count: Int, isKeyed: Bool) -> [ScanPart] {
        guard isKeyed else {
            let step = max((rowCount + count - 1) / max(count, 1), 1)
            return stride(from: 0, to: max(rowCount, 1), by: step).map {
                .rows($0..<min($0 + step, rowCount))
            }
        }
        var samples = runs.flatMap(\.parts).flatMap { $0.files ?? [] }.flatMap(\.keySamples)
        for case .some(let chunk) in chunks {
            guard let keys = chunk.rows.keys else { continue }
            samples += stride(from: 0, to: keys.count, by: TableFileFormat.sampleDistance)
                .map { keys.prefix($0) }
        }
        samples.sort()
        var bounds: [UInt64] = []
        for part in 1..<max(count, 1) where !samples.isEmpty {
            let bound = samples[samples.count * part / count]
            if bound > bounds.last ?? samples[0] { bounds.append(bound) }
        }
        let keys = bounds.map { withUnsafeBytes(of: $0.bigEndian) { [UInt8]($0) } }
        return zip([nil] + keys, keys + [nil]).map { .keys(from: $0, below: $1) }
    }

    /// The capture with only the rows of a part.
    func limited(to part: ScanPart) throws(StoreError) -> TableCapture {
        var limited = self
        limited.shards = nil
        var position = 0
        for index in chunks.indices {
            guard let chunk = chunks[index] else { continue }
            let kept: RowChunk
            switch part {
            case .keys(let from, let below): kept = try chunk.limited(from: from, below: below)
            case .rows(let range):
                let rows = range.clamped(to: position..<position + chunk.liveCount)
                kept = chunk.limited(
                    toLive: rows.lowerBound - position..<rows.upperBound - position)
                position += chunk.liveCount
            }
            limited.chunks[index] = kept.liveCount == 0 ? nil : kept
        }
        return limited
    }
}

extension RowChunk {
    /// - Parameter range: counts only live rows.
    fileprivate func limited(toLive range: Range<Int>) -> RowChunk {
        guard liveCount < rowCount, !range.isEmpty else { return limited(to: range) }
        var live: [Int] = []
        forEachLiveRun { live += $0 }
        return limited(to: Array(live[range]))
    }

    private func limited(to rows: Range<Int>) -> RowChunk {
        if rows.count == rowCount { return self }
        var kept = self
        kept.keep(Array(rows))
        return kept
    }

    fileprivate func limited(from: [UInt8]?, below: [UInt8]?) throws(StoreError) -> RowChunk {
        if rows.stored != nil {
            let start = try from.map { (key) throws(StoreError) in try rows.firstRow(from: key) }
            let end = try below.map { (key) throws(StoreError) in try rows.firstRow(from: key) }
            let first = start ?? 0
            return limited(to: first..<max(end ?? rowCount, first))
        }
        guard let keys = rows.keys else { return self }
        return limited(
            to: (0..<keys.count).filter { row in
                keys.withKey(row) { key in
                    !(from.map { key.precedes($0) } ?? false)
                        && below.map { key.precedes($0) } ?? true
                }
            })
    }

    private func limited(to rows: [Int]) -> RowChunk {
        var kept = self
        kept.keep(rows)
        return kept
    }
}

extension ChunkRows {
    /// The first row of a file's batch whose key's bytes aren't less than some.
    fileprivate func firstRow(from key: [UInt8]) throws(StoreError) -> Int {
        let prefix = ChunkKeys([key]).prefix(0)
        if let prefixes = stored?.file.keyPrefixes {
            if prefixes.lowerBound > prefix { return 0 }
            if prefixes.upperBound < prefix { return rowCount }
        }
        let checked: CheckedRows = try checked(columns: keyColumns)
        return try key.withUnsafeBufferPointer { (key) throws(StoreError) in
            try checked.firstRow(
                from: UnsafeRawBufferPointer(key), columns: keyColumns, in: 0..<rowCount
            ).row
        }
    }
}

extension UnsafeRawBufferPointer {
    fileprivate func precedes(_ key: [UInt8]) -> Bool {
        key.withUnsafeBytes { ChunkKeys.compare(self, $0) < 0 }
    }
}
