import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Synchronization

/// Opens, builds and removes the index files beside a directory's table files.
///
/// An index file is derived from one table file, and belongs to this node alone: no snapshot names it, and no other node fetches it.
package struct IndexFiles: Sendable {
    /// How far the indexes of some tables are built.
    package struct Progress: Sendable {
        /// Index files that have yet to be opened or built.
        package var pendingCount: Int = 0
        package var byteCount: Int = 0

        package init() {}
    }

    /// A table's rows, and the columns of each of its indexes.
    package typealias IndexedTable = (capture: TableCapture, indexes: [[Int]])

    private static let suffix: String = ".index"

    private let directory: TableDirectory

    package init(in directory: TableDirectory) { self.directory = directory }

    static func name(of file: TableFile, _ columns: [Int]) -> String {
        "\(file.name).\(columns.map { String($0) }.joined(separator: "_"))\(suffix)"
    }

    /// The name of the table file that an index file belongs to; nil for any other name.
    static func owner(of name: Substring) -> Substring? {
        guard name.hasSuffix(suffix), let end = name.dropLast(suffix.count).lastIndex(of: ".")
        else { return nil }
        return name[..<end]
    }

    // MARK: Building

    /// The index that a write can't do without. It stays in memory if it can't be stored.
    ///
    /// - Parameter columns: positions in the file.
    func requiredIndex(of file: TableFile, on columns: [Int]) throws(StoreError) -> HashIndex {
        if let known = file.indexes[columns] { return known }
        return try file.indexing.withLock { (_) throws(StoreError) in
            if let known = file.indexes[columns] { return known }
            let index: HashIndex = try openOrBuild(file, columns)
            let kept: HashIndex = index.isMapped ? index : (try? store(index, of: file)) ?? index
            file.indexes.add(kept)
            return kept
        }
    }

    /// Opens or builds an index file, at the pace of background work.
    ///
    /// - Parameter columns: positions in the file.
    func prepare(_ file: TableFile, on columns: [Int]) throws(StoreError) {
        var writeTime: Duration = .zero
        try file.indexing.withLock { (_) throws(StoreError) in
            let index: HashIndex =
                if let known = file.indexes[columns] { known } else {
                    try openOrBuild(file, columns)
                }
            let began: ContinuousClock.Instant = .now
            file.indexes.add(index.isMapped ? index : try store(index, of: file))
            if !index.isMapped { writeTime = .now - began }
        }
        if writeTime > .zero { directory.pause(writeTime) }
    }

    /// Opens or builds the missing index files of a table, for as long as `shouldContinue` holds. Damaged table files are skipped.
    package func prepare(_ table: IndexedTable, while shouldContinue: () -> Bool) throws(StoreError)
    {
        for (file, columns) in Self.needed(by: table)
        where file.indexes[columns]?.isMapped != true && shouldContinue() {
            do throws(StoreError) { try prepare(file, on: columns) } catch {
                guard error.code == .damaged else { throw error }
            }
        }
    }

    private func open(_ file: TableFile, _ columns: [Int]) -> HashIndex? {
        guard let opened = try? directory.fileSystem.open(path(file, columns), .readOnly) else {
            return nil
        }
        defer { opened.close() }
        return (try? opened.map()).flatMap { HashIndex($0, of: file.subject(columns)) }
    }

    private func openOrBuild(_ file: TableFile, _ columns: [Int]) throws(StoreError) -> HashIndex {
        if let opened = open(file, columns) { return opened }
        var entries: [RankedRow] = []
        entries.reserveCapacity(file.rowCount)
        var firstRow: Int = 0
        for chunk in file.chunks {
            IndexValues(of: try chunk.read(columns: columns), columns: columns)
                .appendHashes(to: &entries, firstRow: firstRow)
            firstRow += chunk.rowCount
        }
        return HashIndex(&entries, of: file.subject(columns))
    }

    /// Writes an index to its file, and returns the mapped one. The directory isn't synced, because a lost file is rebuilt.
    private func store(_ index: HashIndex, of file: TableFile) throws(StoreError) -> HashIndex {
        let columns: [Int] = index.subject.columns
        let (created, part) = try directory.create(Self.name(of: file, columns))
        defer { directory.abandon(created, part) }
        do throws(FileSystemError) {
            try index.bytes.withUnsafeBytes { (bytes) throws(FileSystemError) in
                try created.write(bytes, at: 0)
            }
            try created.sync()
            try directory.fileSystem.rename(
                FilePaths.join(directory.path, part), to: path(file, columns))
        } catch {
            throw StoreError(error)
        }
        directory.counters.add { $0.indexFileCount += 1 }
        guard let mapped = open(file, columns) else {
            throw StoreError(
                .inputOutput, "the index file \(Self.name(of: file, columns)) can't be read back")
        }
        return mapped
    }

    private func path(_ file: TableFile, _ columns: [Int]) -> String {
        FilePaths.join(directory.path, Self.name(of: file, columns))
    }

    // MARK: Upkeep

    /// Removes the index files of dropped indexes, and forgets those that somebody else has removed, so that they are rebuilt.
    ///
    /// - Parameter tables: returns all tables.
    package func reconcile(with tables: () -> [IndexedTable], hasIndexes: Bool) {
        let present = Set(
            ((try? directory.fileSystem.list(directory.path)) ?? []).filter {
                Self.owner(of: $0[...]) != nil
            })
        guard hasIndexes || !present.isEmpty else { return }
        let tables: [IndexedTable] = tables()
        let needed = Set(tables.flatMap(Self.needed(by:)).map { Self.name(of: $0, $1) })
        var owners: Set<Substring> = []
        for (file, _) in tables.flatMap({ $0.capture.placedFiles }) {
            owners.insert(file.name[...])
            file.indexes.remove { index in
                let name: String = Self.name(of: file, index.subject.columns)
                return !needed.contains(name) || index.isMapped && !present.contains(name)
            }
        }
        // The others belong to files that are about to join a table or have left it, and are removed with those.
        for name in present.subtracting(needed)
        where Self.owner(of: name[...]).map(owners.contains) == true {
            try? directory.fileSystem.remove(FilePaths.join(directory.path, name))
        }
    }

    package static func progress(of tables: [IndexedTable]) -> Progress {
        var progress = Progress()
        var counted: Set<String> = []
        for (file, columns) in tables.flatMap(needed(by:))
        where counted.insert(name(of: file, columns)).inserted {
            if let index = file.indexes[columns], index.isMapped {
                progress.byteCount += index.bytes.count
            } else {
                progress.pendingCount += 1
            }
        }
        return progress
    }

    private static func needed(by table: IndexedTable) -> [(file: TableFile, columns: [Int])] {
        table.capture.placedFiles.flatMap { file, places in
            table.indexes.compactMap { columns in
                table.capture.storedPositions(of: columns, at: places).map { (file, $0) }
            }
        }
    }
}

extension TableFile {
    fileprivate func subject(_ columns: [Int]) -> HashIndex.Subject {
        var batchEnds: [Int] = []
        for chunk in chunks { batchEnds.append((batchEnds.last ?? 0) + chunk.rowCount) }
        let known: [ColumnStatistics] = chunks.compactMap { $0.statistics?[columns[0]] }
        return HashIndex.Subject(
            columns: columns, checksum: checksum, batchEnds: batchEnds,
            bounds: known.count == chunks.count ? ColumnStatistics(uniting: known) : nil)
    }
}

extension TableCapture {
    /// The files that rows are read from, each with the places of its batches. A file that shards share is listed for each.
    var placedFiles: [(file: TableFile, places: ArraySlice<UInt32>)] {
        var placed: [(file: TableFile, places: ArraySlice<UInt32>)] = []
        for run in runs {
            for part in run.parts {
                var first: Int = 0
                for file in part.files ?? [] {
                    placed.append((file, part.places[first..<first + file.chunks.count]))
                    first += file.chunks.count
                }
            }
        }
        return placed
    }

    /// Where the file at some places has columns of the table; nil if it is older than one of them, or if the places are empty.
    func storedPositions(of columns: [Int], at places: ArraySlice<UInt32>) -> [Int]? {
        for place in places {
            if let rows = chunks[Int(place)]?.rows { return rows.storedPositions(of: columns) }
        }
        return nil
    }
}
